// Makes a bundle list its classes and their instances as it loads. In any process, an instance in a stored state then gets
// its prototype back, and a constant its identity.

/** @import { Node } from './syntax.js' */

import { parseFile } from './syntax.js'

/** serve.js takes these lists. */
const CLASSES = '(globalThis.serverv2Classes ??= [])'
const INSTANCES = '(globalThis.serverv2Instances ??= [])'

/** Returns where to insert what lists a class, or a function that may be a constructor. @param {Node} node @returns {[number, string][]} */
function insertionsFor(node) {
  const { type, id, init, body, start, parent } = node
  // Nothing can restore a private field.
  const isPrivate = (/** @type {Node} */ it) => it.type.startsWith('ClassPrivate') && !it.static
  if (type === 'ClassBody') {
    const isBase = /^(Object|Array|Map|Set)$/.test(parent.superClass ? parent.superClass.name : 'Object')
    const field = isBase ? ` #serverv2 = ${INSTANCES}.push(this);` : ''
    return body.some(isPrivate) ? [] : [[start + 1, ` static { ${CLASSES}.push(this) }${field}`]]
  }
  const statement = type === 'FunctionDeclaration' ? node : init?.type === 'FunctionExpression' && parent
  const isConstructor = statement && /^_*[A-Z]/.test(id.name ?? '') && Array.isArray(statement.parent.body)
  if (!isConstructor) return []
  const block = (init ?? node).body
  return [
    [block.directives.at(-1)?.end ?? block.start + 1, ` if (new.target) ${INSTANCES}.push(this);`],
    [statement.end, ` ${CLASSES}.push(${id.name});`],
  ]
}

/** esbuild ends a line at each of these places, so the source map still fits. @param {Parameters<typeof parseFile>[0]} parse @param {string} code */
export function withListedClasses(parse, code) {
  const insertions = parseFile(parse, 'rules.js', code).nodes.flatMap(insertionsFor)
  insertions.sort(([a], [b]) => a - b)
  const parts = insertions.map(([at, text], count) => code.slice(insertions[count - 1]?.[0] ?? 0, at) + text)
  return parts.join('') + code.slice(insertions.at(-1)?.[0] ?? 0)
}
