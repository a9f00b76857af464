// Finds the events, undo and redo that a board's source calls. A player can call no others, unless the game enables them.

/** @typedef {Record<string, string[] | true>} Calls For each action, its lists of arguments in JSON, or `true` for any. */

const EVENTS = 'endTurn|pass|endPhase|setPhase|endStage|setStage|setActivePlayers'
/** The prop. `ctx.events` belongs to a move. */
const PROP = String.raw`(?<!\bctx\??\.)\b(?:\w+E|e)vents`
const MEMBER = new RegExp(String.raw`${PROP}[!?]?(?:\s*\.\s*|\.?\[["'])(${EVENTS})\b(?:["']\])?`, 'g')
const DESTRUCTURED = new RegExp(String.raw`\{([\w\s,:]*)\}\s*=\s*[\w.?]*?${PROP}\b|\bevents\s*:\s*\{([\w\s,:]*)\}`, 'g')
const TAKEN = new RegExp(String.raw`\b(${EVENTS})\b(?:\s*:\s*(\w+))?`, 'g')
const COMPUTED = new RegExp(String.raw`${PROP}(?:\?\.)?\[(?!["'])[^\]\n]+\](?:\?\.)?\(`)
const HISTORY = /\bprops\??\.(undo|redo)\b|(?<![\w.'"`-])(undo|redo)(?=(?:\?\.)?\(|\s*[,}]|\s*:\s*\w+\s*[,}])/g
const COMMENT = /(?<=^|[\s{;])(?:\/\*[\s\S]*?\*\/|\/\/.*)/gm
const TOP_LEVEL = /^(?=(?:export|const|let|var|function|async|class)\b)/m
const COMPONENT = /<\/[\w.]*>|\/>|\bprops\b|\bcreateElement\b/

/**
 * Returns a file's code that belongs to the board. A move calls events in the same way, so of a file that the rules
 * import too, only the components count.
 * @param {string} text
 * @param {boolean} isInRules
 */
export function boardCodeOf(text, isInRules) {
  const parts = text.replace(COMMENT, '').split(TOP_LEVEL)
  return parts.filter(part => !isInRules || COMPONENT.test(part)).join('')
}

/** Returns the arguments of the function at a place, if the code fixes them. @param {string} code @param {number} start @param {number} end */
function argumentsAt(code, start, end) {
  const [before, after] = [code.slice(Math.max(start - 40, 0), start), code.slice(end, end + 200)]
  const [call, text] = /^(?:!|\?\.)?\(\s*(?:["']([^"'\\\n]*)["'])?\s*\)/.exec(after) ?? []
  if (call) return JSON.stringify(text === undefined ? [] : [text])
  // React's event is not sent.
  return /\bonClick=\{\s*[\w.?]*$/.test(before) && /^\s*\}/.test(after) ? '[]' : undefined
}

/** @param {string[]} files The board's code. @returns {Calls} */
export function callsOf(files) {
  /** @type {Calls} */
  const calls = {}
  /** @param {string} event @param {string} code @param {RegExpMatchArray} use */
  function add(event, code, { 0: text, index = 0 }) {
    const [known = [], args] = [calls[`events.${event}`], argumentsAt(code, index, index + text.length)]
    calls[`events.${event}`] = known === true || args === undefined ? true : [...new Set([...known, args])]
  }
  for (const code of files) {
    for (const use of code.matchAll(MEMBER)) add(use[1], code, use)
    const rest = code.replace(DESTRUCTURED, '')
    for (const [, declared, parameter] of code.matchAll(DESTRUCTURED)) {
      for (const [, event, name = event] of (declared ?? parameter).matchAll(TAKEN)) {
        if (name === 'true' || name === 'false') continue
        for (const use of rest.matchAll(new RegExp(String.raw`(?<![\w.'"])${name}\b`, 'g'))) add(event, rest, use)
      }
    }
    for (const [, member, name] of code.matchAll(HISTORY)) calls[member ?? name] = true
  }
  return calls
}

/** Returns the warning about a board whose calls cannot be read. @param {string[]} files @param {any} game */
export const callAdviceFor = (files, game) =>
  files.some(code => COMPUTED.test(code)) && !Object.values(game.events ?? {}).includes(true)
    ? ["the board computes the name of an event. Set those that a player may call to true in the game's `events`."]
    : []
