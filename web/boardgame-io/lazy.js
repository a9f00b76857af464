// Finds a game's caches, of which no match needs a copy. The bundle computes a table such as `if (!odds) odds = new Odds()` as it
// loads, and memos.js empties one in which a function remembers its results. Any other variable is stored with the match.

/** @import { Node } from './syntax.js' */

import { bindingOf, changeAt, contains, declarerOf, isFunction, textOf, usesOf, within } from './syntax.js'

/** @typedef {(id: Node) => boolean} IsAssigned Whether a function assigns to a variable. */

/** What may give another result later. */
const UNSTEADY = /^(random|Date|crypto|performance|globalThis)$/
const CHANGES = /^(push|pop|shift|unshift|splice|sort|reverse|fill|add|set|delete|clear|next)$/

// These match code in which `$T` stands for the variable, and `$K` for its key.
const IS_EMPTY = /^(!\$T(\.size|\.length)?|\$T ===? (null|void 0)|(\$T\.(size|length)|Object\.keys\(\$T\)\.length) ===? 0)$/
const READ = String.raw`(?:\$T\.get\(\$K\)|\$T\[\$K\])`
const HIT = String.raw`(?:\$T\.has\(\$K\)|\$K in \$T|${READ}(?: !==? (?:void 0|null))?)`
const MISS = String.raw`(?:!\(?${HIT}\)?|${READ} ===? (?:void 0|null))`
/** The ways to remember a result. `$W` is the write and `$V` its value, and no other part names the variable. */
const MEMOS = [
  String.raw`if \(${MISS}\) (?:… )?\$W; return ${READ};`,
  String.raw`if \(${HIT}\) return ${READ}; (?:… )?(?:\$W; return \$V;|return \$W;)`,
  String.raw`(?:const|let|var) (\w+) = ${READ}; if \(\1(?: !==? (?:void 0|null))?\) return \1; (?:… )?(?:\$W; return \$V;|return \$W;)`,
  String.raw`return \$W;`,
].map(it => new RegExp(`^${it.replaceAll('…', String.raw`(?:(?!\$T).)*`)}$`))

/** Returns the function around a node. @param {Node} node @returns {Node | undefined} */
const functionOf = node => node.parent && (isFunction(node.parent) ? node.parent : functionOf(node.parent))

/** esbuild moves the declarations of a file that is required into such assignments. @param {Node} use */
const isLoading = use => use.parent.left === use && functionOf(use)?.parent.parent?.callee?.name === '__esm'

/** @param {Node} id */
const laterUsesOf = id => usesOf(id).filter(it => !isLoading(it))

/** Returns the code of a variable's first value. @param {Node} id */
function initOf(id) {
  if (id.parent.type !== 'VariableDeclarator') return '?'
  const values = id.parent.init ? [id.parent.init] : usesOf(id).flatMap(it => (isLoading(it) ? [it.parent.right] : []))
  return values.map(it => textOf(it).replace(/^\/\*.*?\*\/ /, '')).join()
}

/** Whether a variable starts without contents. @param {Node} id */
const isBlank = id => /^(|null|void 0|false|\[\]|\{\}|new (Map|Set)\(\)|Object\.create\(null\))$/.test(initOf(id))

/** @param {string} code @param {Node} id @param {string} mark */
const marking = (code, { name }, mark) => code.replace(new RegExp(`(?<![\\w$.])${name.replaceAll('$', '\\$')}(?![\\w$])`, 'g'), () => mark)

/** Whether a use of a variable changes it, or something in it. @param {Node} use */
function isChange(use) {
  let node = use
  while (node.parent.object === node) node = node.parent
  const { parent } = node
  if (parent.callee === node) return CHANGES.test(node.property?.name)
  return Boolean(changeAt(use)) || parent.type === 'UpdateExpression' || (parent.left === node && parent.type === 'AssignmentExpression')
}

/**
 * Whether code computes only from constants, and changes nothing outside itself.
 * @param {Node} code
 * @param {Node} id The cache's declaration.
 * @param {IsAssigned} isAssigned
 * @param {(id: Node) => boolean} isOwn Whether a variable is exempt.
 */
function isPure(code, id, isAssigned, isOwn) {
  const parts = new Set([code])
  for (const part of parts) {
    for (const node of within(part)) {
      if (part === code && (node.type === 'ThisExpression' || node.name === 'arguments')) return false
      if (node.type !== 'Identifier') continue
      if (UNSTEADY.test(node.name)) return false
      const used = bindingOf(node)
      if (!used || contains(part, used)) continue
      if (!contains(used.scope, id.scope)) return false
      if (isOwn(used)) continue
      if (isAssigned(used) || isChange(node)) return false
      if (parts.has(declarerOf(used))) continue
      parts.add(declarerOf(used))
      if (used.parent.init === null) for (const it of usesOf(used).filter(isLoading)) parts.add(it.parent.right)
    }
  }
  return true
}

/**
 * Returns the code that fills a variable on first use, if running it early changes nothing. It is the first statement of the
 * only function that uses the variable.
 * @param {Node} id Its declaration.
 * @param {IsAssigned} isAssigned
 * @returns {string | undefined}
 */
export function initialiserOf(id, isAssigned) {
  const [use] = isBlank(id) ? laterUsesOf(id) : []
  const getter = use && functionOf(use)
  if (!getter) return undefined
  const first = getter.body.body?.[0] ?? getter.body
  const isGuard = first.type === 'IfStatement' && !first.alternate && IS_EMPTY.test(marking(textOf(first.test), id, '$T'))
  const isDefault =
    use.parent.left === use && /^(\?\?|\|\|)=$/.test(use.parent.operator) && contains(first, use) && first.type !== 'IfStatement'
  if (!isGuard && !isDefault) return undefined
  const code = isGuard ? first : use.parent
  // A flag and the table that it guards are both the function's own.
  const isOwn = (/** @type {Node} */ it) => isBlank(it) && laterUsesOf(it).every(part => contains(getter, part))
  const isUnmovable = (/** @type {Node} */ it) =>
    it.type === 'TemplateElement' ? textOf(it).includes('\n') : /^(Return|Await|Yield)/.test(it.type) && functionOf(it) === getter
  if (!isOwn(id) || within(code).some(isUnmovable)) return undefined
  // The copy must add no line. esbuild gives each comment its own.
  return isPure(code, id, isAssigned, isOwn) ? textOf(code).replace(/\n\s*(\/\/.*)?/g, ' ') : undefined
}

/**
 * Returns the expression whose value a function remembers in a variable, if its key names each argument and it is pure.
 * @param {Node} id The variable's declaration.
 * @param {IsAssigned} isAssigned
 * @returns {Node | undefined}
 */
export function memoOf(id, isAssigned) {
  if (!/^(new Map\(\)|\{\}|Object\.create\(null\))$/.test(initOf(id)) || isAssigned(id)) return undefined
  const uses = laterUsesOf(id)
  const write = uses
    .map(it => it.parent.parent)
    .find(it => it.callee?.property?.name === 'set' || (it.type === 'AssignmentExpression' && it.left.computed))
  const owner = write && functionOf(write)
  if (!owner || !uses.every(it => functionOf(it) === owner)) return undefined
  const [key, result] = write.arguments ?? [write.left.property, write.right]
  const keyId = key?.type === 'Identifier' && bindingOf(key)
  if (!keyId || !result || !contains(owner, keyId) || uses.some(it => contains(result, it)) || usesOf(keyId).some(isChange))
    return undefined
  const named = keyId.parent.init
    ? within(keyId.parent.init).filter(it => it.parent.object !== it || it.parent.property.name === 'join')
    : [key]
  if (!owner.params.every((/** @type {Node} */ param) => named.some(it => it.type === 'Identifier' && bindingOf(it) === param)))
    return undefined

  const { start, end } = owner.body.body?.find((/** @type {Node} */ it) => contains(it, uses[0])) ?? owner.body
  const { text } = id.file
  const [before, after] = [text.slice(start, write.start), text.slice(write.end, Math.max(end, owner.body.end))]
  let code = marking(marking(`${before}$W${after}`, id, '$T'), keyId, '$K')
    .replace(/[\s{}]+/g, ' ')
    .trim()
  if (result.type === 'Identifier') code = code.replace(`$W; return ${result.name};`, () => '$W; return $V;')
  if (!owner.body.body) code = `return ${code};`
  const isGuarded = code !== 'return $W;' || /^(\?\?|\|\|)=$/.test(write.operator)
  const isPlain = !write.operator || /^(\?\?|\|\|)?=$/.test(write.operator)
  return isGuarded && isPlain && MEMOS.some(it => it.test(code)) && isPure(owner, id, isAssigned, it => it === id) ? result : undefined
}
