// Finds the code around a server's call that could change its games. That code never runs here, so a `playerView` that it adds
// would be missing.

/** @import { Node } from './syntax.js' */
/** @import { Evaluator } from './values.js' */

import { bare, contains, declarerOf, findImport, isMember, textOf, usesOf, within } from './syntax.js'
import { Fields } from './values.js'

/** @typedef {{ node: Node, imported?: string, isLoad?: boolean }} Touch A use of a value, or with `isLoad` an import that is not followed. It concerns a game if `imported`, a file or a package, is unset or part of one. */

/** The members of a game, or of a list of games, that hold no object. */
const SCALARS = /^(name|minPlayers|maxPlayers|length)$/

/** @param {Node} node @returns {string | undefined} */
export const importOf = node => sourceOf(node)?.value

/** Returns the expression that names what a node imports. @param {Node} node @returns {Node | undefined} */
function sourceOf(node) {
  const isLoad = node.callee?.name === 'require' || node.callee?.type === 'Import'
  return node.source ?? node.moduleReference?.expression ?? (isLoad ? node.arguments[0] : undefined)
}

/** A key that only a run would show may be the worst. @param {Node} member */
const keyOf = ({ computed, property }) => (computed ? (property.value ?? 'games') : property.name)

/** @param {Node} node @returns {Node[]} The names that it declares. */
const declaredBy = node => within(node).filter(it => it.scope && (declarerOf(it) === node || declarerOf(it)?.parent === node))

/**
 * @param {Evaluator} values With all of the server's files.
 * @param {Node} call Of `Server`.
 * @param {Node[]} games Their expressions.
 * @param {Node[]} parts The code that is built with them.
 * @returns {Touch[]}
 */
export function touchesOf(values, call, games, parts) {
  const isBuilt = (/** @type {Node} */ node) => [call, ...games, ...parts].some(it => contains(it, node))
  /** The declarations through which the games reach the call. @type {Node[]} */
  const holders = games.flatMap(game =>
    game.file.nodes.filter((/** @type {Node} */ it) => it.init && it.id && contains(it.init, game) && !contains(it, call)),
  )
  const isOptions = (/** @type {Node} */ node) => values.attempt(node) instanceof Fields && values.attempt(node).has('games')

  /** Whether an expression may hand out, or change, an object. @param {Node} use */
  function isTouch(use) {
    if (isBuilt(use) || use.parent.importKind === 'type') return false
    let node = use
    for (; ; node = node.parent) {
      const { parent } = node
      if (parent.left === node && parent.type === 'AssignmentExpression') return true
      if (isMember(node) && SCALARS.test(keyOf(node))) return false
      if (['string', 'number', 'boolean'].includes(typeof values.attempt(node))) return false
      if (parent.object === node && isOptions(node) && keyOf(parent) !== 'games') return false
      if (parent.object !== node && bare(parent) !== bare(node)) break
    }
    const { parent } = node
    // The reader of the options refuses those that are handed on.
    if (node === use && parent.arguments && isOptions(node) && values.attempt(node).open) return false
    if (parent.callee !== node && /^(console|JSON)$/.test(parent.callee?.object?.name)) return false
    // As in `const options = { games }`.
    if (parent.value === node && parent.key.name === 'games' && values.attempt(call.arguments[0]).get?.('games') === node) return false
    return parent.type !== 'ExpressionStatement' && parent.type !== 'TemplateLiteral' && !parent.type.startsWith('TS')
  }

  /** @param {Node} declarer */
  const touchesThrough = declarer => declaredBy(declarer).flatMap(usesOf).filter(isTouch)

  /** @type {Touch[]} */
  const touches = []
  for (const node of [...values.files.values()].flatMap(it => it.nodes)) {
    const name = importOf(node)
    // A computed name may be that of any file.
    if (name === undefined && sourceOf(node) && !isBuilt(node) && !/\.json["'`]\)*$/.test(textOf(node))) touches.push({ node })
    if (name === undefined || node.importKind === 'type' || node.exportKind === 'type' || name.startsWith('boardgame.io')) continue
    if (!findImport(name, node.file) && !isBuilt(node) && !parts.some(it => contains(node, it)))
      touches.push({ node, imported: name, isLoad: true })
    let value = node
    while (value.parent.object === value || bare(value.parent) === bare(value)) value = value.parent
    const declarer = node.type.startsWith('Import') && node.specifiers ? node : value.parent.init === value && value.parent
    const uses = declarer
      ? touchesThrough(declarer)
      : node.specifiers || node.id || !node.type.endsWith('Expression') || isTouch(node)
        ? [node]
        : []
    for (const use of uses) touches.push({ node: use, imported: findImport(name, node.file) ?? name })
  }
  const isImport = (/** @type {Node} */ it) => it.type.startsWith('Import') || within(it).some(part => importOf(part) !== undefined)
  const locals = [...holders, ...parts.filter(it => it.type === 'VariableDeclarator' && !isImport(it))]
  return [...touches, ...[...new Set(locals)].flatMap(touchesThrough).map(node => ({ node }))]
}
