// Finds the events, undo and redo that a board's source calls. A player can call no others, unless the game enables them.
//
// It follows names, not scopes. A name that may mean something else allows nothing, and the author is asked instead.

/** @typedef {Record<string, string[] | true>} Calls For each action, its lists of arguments in JSON, or `true` for any. */
/** @typedef {{ before: string, after: string, code: string, place: string, start: number, end: number, match: string[] }} Use A name in a file. `place` identifies it. */

const EVENTS = 'endTurn|pass|endPhase|setPhase|endStage|setStage|setActivePlayers'
const NEEDS_ARGUMENT = /^set/
/** Such as `this.props.` or `useContext(Game).`. */
const OWNERS = String.raw`(?:\w+(?:\(\w*\))?[!?]?\.)*`
/** What follows a value that is used whole. */
const WHOLE = String.raw`\b(?![!?]?\s*\.|[[(])`
const CALL = /^(?:!|\?\.)?\((?:\s*(?:["']([^"'\\\n]*)["']|(e|ev|evt|event))?\s*(\)))?/
const TESTED = /^\s*(?:&&|\?(?![.?])|[!=]=)/
/** A condition, or a hook's list of dependencies. */
const UNUSED = new RegExp(String.raw`(?:!|\btypeof\s+|\bif\s*\([\w\s.?!&]*|[})]\s*,\s*\[[\w\s.,?]*)${OWNERS}$`)
const NAMED = new RegExp(String.raw`(?:\b(\w+)\s*=\s*(\{\s*)?|[{,]\s*(\w+)\s*:\s*)${OWNERS}$`)
const IN_ELEMENT = /<[a-z]\w*\s[^<]*$/
/** A string and the text of an element may look like a comment. */
const COMMENT = /((?<!\w)(?:"[^"\n]*"|'[^'\n]*'|<\w+(?: [^<>\n]*[^/<>\n])?>[^<>{}\n]*))|(?<=^|[\s{;])(?:\/\*[\s\S]*?\*\/|\/\/.*)/gm
const TOP_LEVEL = /^(?=(?:export|const|let|var|function|async|class)\b)/m
const COMPONENT = /<\/[\w.]*>|\/>|\bprops\b|\bcreateElement\b/
/** The parameters of a function that destructures its props, and the default of one. */
const PROPS = /\(\s*\{(?:[^{}]|\{\s*\})*\}\s*[:)]/g
const DEFAULT = /(?<=[{,]\s*\w+)\s*=\s*(?:\(\)\s*=>\s*)?(?:\w+|\{\s*\})(?=\s*[,}])/g
/** Declarations of props, which call nothing. */
const DECLARED = /\b(?:propTypes|defaultProps)\s*=\s*\{(?:[^{}]|\{(?:[^{}]|\{[^{}]*\})*\})*\}/g
/** Other entries of an object pattern. */
const ENTRIES = String.raw`(?:[\w\s,:.='"]|\{[^{}]*\})*`
const NEARBY_CHARS = 300

/**
 * Returns a file's code that belongs to the board. A move calls events in the same way, so of a file that the rules
 * import too, only the components count.
 * @param {string} text
 * @param {boolean} isInRules
 */
export function boardCodeOf(text, isInRules) {
  const parts = text
    .replace(COMMENT, '$1')
    .replace(DECLARED, '')
    .replace(PROPS, props => props.replace(DEFAULT, ''))
    .split(TOP_LEVEL)
  return parts.filter(part => !isInRules || COMPONENT.test(part)).join('')
}

/** @param {string[]} files @param {string} pattern @returns {Use[]} */
const usesOf = (files, pattern) =>
  files.flatMap((code, file) =>
    Array.from(code.matchAll(new RegExp(pattern, 'g')), match => {
      const [start, end] = [match.index, match.index + match[0].length]
      const [before, after] = [code.slice(Math.max(start - NEARBY_CHARS, 0), start), code.slice(end, end + NEARBY_CHARS)]
      return { before, after, code, place: `${file}:${end}`, start, end, match }
    }),
  )

/** Returns the patterns of a prop's name and of the names that it is given. @param {string[]} files @param {string} prop */
function namesOf(files, prop) {
  const names = new Set([prop])
  for (const name of names) {
    const given = usesOf(files, String.raw`(?<!\b(?:G|ctx)\??\.)\b${name}${WHOLE}`).map(({ before, after }) => {
      const [, assigned, , key] = NAMED.exec(before) ?? []
      const renamed = /[{,]\s*$/.test(before) && /^\s*:\s*(?!true|false|null|any)([a-z_]\w*)\s*[,}]/.exec(after)?.[1]
      // In `props = { events }` and `x = { events, moves }`, the name is not the prop's.
      const isPart = /\s=\s*\{\s*$/.test(before)
      return renamed || (!isPart && (assigned ?? key)) || /\.\.\.(\w+)\s*\}\s*=\s*[\w.?]*$/.exec(before)?.[1]
    })
    for (const it of given) if (it) names.add(it)
  }
  return [...names]
}

/** Returns the members that are destructured from an object, with their names. @param {string[]} files @param {string} object A pattern. */
function takenFrom(files, object) {
  const pattern = String.raw`\{([\w\s,:.]*)\}\s*=\s*${OWNERS}${object}${WHOLE}|${object}\s*:\s*\{([\w\s,:.]*)\}`
  return usesOf(files, pattern).flatMap(({ code, match, start, end }) => {
    const entries = [...(match[1] ?? match[2]).matchAll(/(\w+)(?:\s*:\s*(\w+))?/g)]
    const taken = entries.map(([, member, name = member]) => ({ code, member, name, start, end }))
    return taken.filter(({ name }) => name !== 'true' && name !== 'false')
  })
}

/** Returns the arguments of a call in JSON, `true` if the code does not fix them, or nothing for no call. @param {string} event @param {Use} use */
function argumentsOf(event, { before, after }) {
  const [call, text, click, end] = CALL.exec(after) ?? []
  if (!call) return undefined
  // React's event is not sent, but an item of a list may have the same name.
  const isItem = () => new RegExp(String.raw`\.(?:map|flatMap|forEach)\(\s*\(?${click}\b(?![\s\S]*\{\s*\(?${click}\b[^=]*=>)`).test(before)
  return !end || (click && (NEEDS_ARGUMENT.test(event) || isItem())) ? true : JSON.stringify(text === undefined ? [] : [text])
}

/** Returns what a name is destructured from, if it is. @param {Use} use @returns {'props' | 'other' | undefined} */
function sourceOf({ code, start, end }) {
  const reach = 10 * NEARBY_CHARS
  const head = new RegExp(String.raw`(\(\s*|\b(?:const|let|var)\s*)\{(${ENTRIES})(?<=[{,]\s*)$`).exec(
    code.slice(Math.max(start - reach, 0), start),
  )
  const tail = head && new RegExp(String.raw`^(${ENTRIES})\}\s*(=\s*${OWNERS}props\b)?`).exec(code.slice(end, end + reach))
  if (!head || !tail) return undefined
  return head[1].startsWith('(') || tail[2] || /\b(?:G|ctx|moves)\b/.test(head[2] + tail[1]) ? 'props' : 'other'
}

class Reader {
  /** @type {Calls} */
  calls = {}
  /** What the board may call too. @type {[string, string | true][]} */
  #doubts = []
  /** The places of the uses that have been read. @type {Set<string>} */
  #read = new Set()

  /** @param {string[]} files The board's code. @param {string[]} moveNames */
  constructor(files, moveNames) {
    this.files = files
    this.moveNames = moveNames
    const [moves, events] = ['moves', String.raw`(?:\w+E|e)vents`].map(prop => namesOf(files, prop))
    const [ofMoves, ofEvents] = [moves.filter(it => !events.includes(it)), events.filter(it => !moves.includes(it))]
    this.moves = String.raw`\b(?:${['moves', ...ofMoves].join('|')})`
    // `ctx.events` belongs to a move, unless `ctx` comes from a hook.
    const notInMove = files.some(code => /\bctx\s*=\s*(?:React\.)?use[A-Z]/.test(code)) ? '' : String.raw`(?<!\bctx\??\.)`
    this.events = String.raw`${notInMove}\b(?:${['events', ...ofEvents].join('|')})`
    this.takenMoves = takenFrom(files, this.moves)
    this.#readEvents()
    this.#readHistory()
  }

  /** The actions that the board may call in a way that `calls` lacks. */
  get unclear() {
    const lacking = this.#doubts.filter(([action, args]) => {
      const known = this.calls[action]
      return known !== true && !(args !== true && known?.includes(args))
    })
    return [...new Set(lacking.map(([action]) => action))]
  }

  /** Whether the board picks an event by a computed name, or hands `events` to code in which no call is found. */
  get isOpaque() {
    const has = (/** @type {string} */ pattern) => usesOf(this.files, pattern).length > 0
    const isHandedOn = () => has(String.raw`(?:=\{|(?<!\bstringif|\bconsole\.\w*)\w\(|\.\.\.)\s*(?:this\.)?(?:props\.)?events\s*[,)}]`)
    const isUnused = ![...Object.keys(this.calls), ...this.unclear].some(action => action.startsWith('events.'))
    return has(String.raw`${this.events}(?:\?\.)?\[(?!["'])[^\]\n]+\](?:\?\.)?\(`) || (isUnused && isHandedOn())
  }

  /** @param {string} event @param {string | true} args @param {boolean} isCertain */
  #add(event, args, isCertain) {
    const action = `events.${event}`
    const known = this.calls[action] ?? []
    if (!isCertain) this.#doubts.push([action, args])
    else this.calls[action] = known === true || args === true ? true : [...new Set([...known, args])]
  }

  /** Returns the uses of a name, without its definitions and the moves of that name. @param {string} name @param {string[]} files */
  #usesOfName(name, files = this.files) {
    const isMove = (/** @type {Use} */ { code, before }) =>
      !before.endsWith('.') && this.takenMoves.some(it => it.code === code && it.name === name)
    const pattern = String.raw`(?<![\w'"\x60-])${name}\b(?<!(?:${this.moves}[!?]?\s*\.\s*|function\s+)${name})(?!\s*=[^=]|\([^()]*\)(?:\s*\{|:)\s)`
    return usesOf(files, pattern).filter(use => !isMove(use))
  }

  /** Returns the places that give a name a value. @param {string} name @param {string[]} files */
  #definitionsOf(name, files = this.files) {
    const forms = [
      String.raw`(?<!\w)${name}\s*=[^=>]`,
      String.raw`\b${name}\([^()]*\)\s*(?::\s*\w+\s*)?\{`,
      String.raw`\b${name}\s*\]\s*=[^=]`,
      String.raw`[{,]\s*${name}\s*:\s*(?:\w+\.|function\b|\([^()]*\)\s*=>(?!\s*(?:void|any)\b))`,
    ]
    return usesOf(files, forms.join('|'))
  }

  /** Reads one use of an event's function. Only a call allows arguments. @param {string} event @param {Use} use @param {boolean} isCertain */
  #readUse(event, use, isCertain) {
    const { before, after, place } = use
    if (this.#read.has(`${event} ${place}`)) return
    this.#read.add(`${event} ${place}`)
    const args = argumentsOf(event, use)
    if (args) return this.#add(event, args, isCertain)
    if (TESTED.test(after) || UNUSED.test(before)) return
    if (/^\.(?:call|apply|bind)\((?![\w\s]*\))/.test(after)) return this.#add(event, true, false)
    const [, assigned, brace, name = assigned] = NAMED.exec(before) ?? []
    const isFollowed = name && !(brace && IN_ELEMENT.test(before)) && this.#follow(event, name, isCertain)
    if (isFollowed && name !== 'onClick') return
    // An element, a timer or a package calls it.
    this.#add(event, '[]', isCertain && !NEEDS_ARGUMENT.test(event))
  }

  /** Reads the uses of a name that an event's function is given, and returns whether there are any. @param {string} event @param {string} name @param {boolean} isCertain */
  #follow(event, name, isCertain) {
    const uses = this.#usesOfName(name).filter(({ before, after }) => CALL.test(after) || /=\{?\s*[\w.?]*$/.test(before))
    const isOwn = new RegExp(String.raw`^\s*${OWNERS}(?:${event}|${name})\b(?!\()`)
    const isOnlyMeaning = this.#definitionsOf(name).every(({ match, after }) => {
      const value = (match[0] + after).replace(/^[^=:]*[=:]\s*\{?/, '')
      return isOwn.test(value) && !new RegExp(`^\\s*${OWNERS}${this.moves}\\b`).test(value)
    })
    const unread = uses.filter(({ place }) => !this.#read.has(`${event} ${place}`))
    // Whatever else the name means, the event is handed on to be called.
    const isPlain = (/** @type {Use} */ use) => !NEEDS_ARGUMENT.test(event) && (argumentsOf(event, use) ?? '[]') === '[]'
    for (const use of unread) this.#readUse(event, use, isCertain && (isOnlyMeaning || isPlain(use)))
    return isOnlyMeaning && (unread.length > 0 || `events.${event}` in this.calls)
  }

  #readEvents() {
    const { files, events } = this
    const members = usesOf(files, String.raw`${events}[!?]?(?:\s*\.\s*|\.?\[["'])(${EVENTS})\b(?:["']\])?`)
    for (const use of members) this.#readUse(use.match[1], use, true)
    const taken = takenFrom(files, events).filter(({ member }) => EVENTS.split('|').includes(member))
    for (const { code, member, name } of taken) {
      for (const use of this.#usesOfName(name)) {
        const isDeclared = taken.some(it => it.code === code && it.start <= use.start && use.end <= it.end)
        const isKey = use.before.endsWith('.') || /^\??:/.test(use.after)
        if (use.code === code && !isDeclared && !isKey) this.#readUse(member, use, true)
      }
    }
    const isSpread = usesOf(files, String.raw`\.\.\.${OWNERS}${events}${WHOLE}`).length > 0
    const isHandedOn = isSpread || usesOf(files, String.raw`[({,=]\s*${OWNERS}${events}${WHOLE}`).length > 0
    for (const event of EVENTS.split('|')) {
      const isTaken = this.moveNames.includes(event) || this.#definitionsOf(event).length > 0
      for (const use of this.#usesOfName(event)) {
        const { before, after, code } = use
        const isMember = /(?<!\bthis)\.$/.test(before)
        const isOwn = !isMember && this.#definitionsOf(event, [code]).some(it => !/=\{$/.test(it.match[0]))
        if (isOwn || (isTaken && !isHandedOn) || !(CALL.test(after) || /=\{\s*[\w.?]*$/.test(before))) continue
        this.#readUse(event, use, isSpread && !isTaken && !/(?<!\bprops\??)\.$/.test(before))
      }
    }
  }

  #readHistory() {
    for (const action of ['undo', 'redo']) {
      for (const use of this.#usesOfName(action)) {
        const { before, after, code } = use
        const [member, owner] = /(\w*)[!?]?\.$/.exec(before) ?? []
        // Many a board destructures all its props.
        const [, name = action] = /^\s*:\s*(\w+)/.exec(after) ?? []
        if (!member && usesOf([code], String.raw`(?<![\w.])${name}\b`).length < 2) continue
        const hasProps = () => new RegExp(String.raw`\b${owner}\??\.(?:G\b|moves\??\.|events\??\.)`).test(code)
        const source = member ? owner !== 'this' && (owner === 'props' || (owner && hasProps()) ? 'props' : 'other') : sourceOf(use)
        if (source === 'props') this.calls[action] = true
        else if (source) this.#doubts.push([action, true])
      }
    }
  }
}

/** @param {string[]} files The board's code. @param {string[]} [moveNames] The game's. */
export const callsOf = (files, moveNames = []) => new Reader(files, moveNames).calls

/** Returns the warnings about the calls that cannot be read, and that the game leaves open. @param {string[]} files @param {any} game @param {string[]} [moveNames] */
export function callAdviceFor(files, game, moveNames = []) {
  const { unclear, isOpaque } = new Reader(files, moveNames)
  const warnings = unclear.flatMap(action => {
    const [, event] = action.split('.')
    if ((event ? game.events?.[event] : game.disableUndo) !== undefined) return []
    const advice = event
      ? `Call it as \`${action}(…)\`, or set it to true or false in the game's \`events\``
      : `Call it as \`props.${action}()\`, or set the game's \`disableUndo\` to false or true`
    return [`cannot tell whether or how the board calls ${action}, so a player's call may be refused. ${advice}.`]
  })
  if (isOpaque && !Object.values(game.events ?? {}).includes(true)) {
    warnings.push("cannot tell which events the board calls. Set those that a player may call to true in the game's `events`.")
  }
  return warnings
}
