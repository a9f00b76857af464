// Makes a bundle list its classes as it loads, so that an instance in a stored state gets its prototype back in any process.

/** @import { Node } from './syntax.js' */

import { parseFile } from './syntax.js'

/** serve.js takes this list. */
const LIST = '(globalThis.serverv2Classes ??= [])'

/** Returns where to insert what lists a class, or a function that may be a constructor. @param {Node} node @returns {[number, string][]} */
function insertionsFor(node) {
  const { type, id, init, body, start } = node
  // Nothing can restore a private field.
  const isPrivate = (/** @type {Node} */ it) => it.type.startsWith('ClassPrivate') && !it.static
  if (type === 'ClassBody') return body.some(isPrivate) ? [] : [[start + 1, ` static { ${LIST}.push(this) }`]]
  const statement = type === 'FunctionDeclaration' ? node : init?.type === 'FunctionExpression' && node.parent
  const isConstructor = statement && /^_*[A-Z]/.test(id.name ?? '') && Array.isArray(statement.parent.body)
  return isConstructor ? [[statement.end, ` ${LIST}.push(${id.name});`]] : []
}

/** esbuild ends a line at each of these places, so the source map still fits. @param {Parameters<typeof parseFile>[0]} parse @param {string} code */
export function withListedClasses(parse, code) {
  const insertions = parseFile(parse, 'rules.js', code).nodes.flatMap(insertionsFor)
  insertions.sort(([a], [b]) => a - b)
  const parts = insertions.map(([at, text], count) => code.slice(insertions[count - 1]?.[0] ?? 0, at) + text)
  return parts.join('') + code.slice(insertions.at(-1)?.[0] ?? 0)
}
