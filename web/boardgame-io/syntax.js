// Parses JavaScript and TypeScript, and finds the declaration of each name. It runs nothing.

import { statSync } from 'node:fs'
import { dirname, relative, resolve } from 'node:path'

import { readText } from './project.js'

/** @typedef {any} Node One of Babel's, with its `parent` and its `file`. A declared name has its `scope`. */
/** @typedef {{ path: string, text: string, program: Node, nodes: Node[] }} File `nodes` are in the order of the text. */

const UNREAD = /^(parent|file|loc|extra|typeAnnotation|typeParameters|typeArguments|returnType|superTypeArguments|implements)$/
const TYPE = /^TS(Interface|TypeAlias|DeclareFunction)/
const WRAPPER = /^(TS(As|Satisfies|NonNull|Instantiation)Expression|TSTypeAssertion|AwaitExpression)$/
const ENDINGS = ['', '.ts', '.tsx', '.js', '.jsx', '.mjs', '.cjs', '.json', '/index.ts', '/index.tsx', '/index.js']

/** @param {Node} node */
export const isFunction = node => /Function(Declaration|Expression)$|Method$/.test(node.type)
/** @param {Node} node */
export const isCall = node => /^(Optional)?CallExpression$|^NewExpression$/.test(node.type)
/** @param {Node} node */
export const isMember = node => node.type.endsWith('MemberExpression')
/** Removes types and `await`. @param {Node} node @returns {Node} */
export const bare = node => (WRAPPER.test(node.type) ? bare(node.expression ?? node.argument) : node)
/** @param {Node} node */
export const textOf = node => node.file.text.slice(node.start, node.end)
/** @param {Node} node */
export const placeOf = node => `${relative('.', node.file.path)}:${node.loc.start.line}`
/** @param {Node} outer @param {Node} node */
export const contains = (outer, node) => outer.file === node.file && outer.start <= node.start && node.end <= outer.end
/** Returns a node and all below it. @param {Node} node @returns {Node[]} */
export const within = node => node.file.nodes.filter((/** @type {Node} */ it) => contains(node, it))

/** @param {(text: string, options: object) => any} parse @param {string} path @param {string} [text] @returns {File} */
export function parseFile(parse, path, text = `${path.endsWith('.json') ? 'module.exports = ' : ''}${readText(path)}`) {
  const plugins = ['decorators-legacy', ...(/\.[cm]?ts$/.test(path) ? [] : ['jsx']), ...(/\.[cm]?tsx?$/.test(path) ? ['typescript'] : [])]
  /** @type {File} */
  const file = { path, text, program: undefined, nodes: [] }
  try {
    const options = { sourceType: 'unambiguous', errorRecovery: true, allowReturnOutsideFunction: true, attachComment: false, plugins }
    file.program = parse(text, options).program
  } catch (error) {
    const { loc, message } = /** @type {any} */ (error)
    throw new Error(`${relative('.', path)}:${loc?.line ?? 1}: ${message.replace(/ \(\d+:\d+\)$/, '')}`)
  }
  /** @param {Node} node @param {Node} parent */
  function visit(node, parent) {
    if (typeof node?.type !== 'string' || TYPE.test(node.type)) return
    const children = Object.keys(node).flatMap(key => (UNREAD.test(key) ? [] : node[key]))
    file.nodes.push(Object.assign(node, { parent, file }))
    for (const child of children) visit(child, node)
  }
  visit(file.program, undefined)
  for (const node of file.nodes) if (node.type === 'Identifier') declare(node)
  return file
}

/** Returns the statement, declarator or function that declares a name here, if one does. @param {Node} node @returns {Node | undefined} */
export function declarerOf(node) {
  const { parent } = node
  if (/^(Object|Array)Pattern$|^RestElement$/.test(parent.type) || (parent.type === 'AssignmentPattern' && parent.left === node))
    return declarerOf(parent)
  if (parent.type === 'ObjectProperty')
    return parent.value === node && parent.parent.type === 'ObjectPattern' ? declarerOf(parent) : undefined
  if (parent.type === 'TSEnumMember') return undefined
  const isImport = parent.type.startsWith('Import') && parent.local === node
  return isImport || parent.id === node || parent.param === node || parent.params?.includes(node) ? parent : undefined
}

/** Adds a name to its scope, if this is its declaration. @param {Node} id */
function declare(id) {
  const declarer = declarerOf(id)
  if (!declarer) return
  const isScope = (/** @type {Node} */ it) =>
    !it.parent || isFunction(it) || (declarer.parent.kind !== 'var' && /^(Block|For\w*|Switch)Statement$|^CatchClause$/.test(it.type))
  let scope = declarer.id === id && !declarer.type.endsWith('Expression') ? declarer.parent : declarer
  while (!isScope(scope)) scope = scope.parent
  id.scope = scope
  ;(scope.names ??= new Map()).set(id.name, id)
}

/** Returns the declaration of the name that a node uses, if the file has one. @param {Node} node @returns {Node | undefined} */
export function bindingOf(node) {
  const { parent } = node
  if (node.type !== 'Identifier' || ((parent.property === node || parent.key === node) && !parent.computed)) return undefined
  for (let scope = parent; scope; scope = scope.parent) if (scope.names?.has(node.name)) return scope.names.get(node.name)
  return undefined
}

/** Returns the other places with a declared name. @param {Node} id @returns {Node[]} */
export const usesOf = id => id.file.nodes.filter((/** @type {Node} */ it) => it !== id && it.name === id.name && bindingOf(it) === id)

/** Returns the assignment or the call that changes a variable at this use, if one does. @param {Node} use @returns {Node | undefined} */
export function changeAt(use) {
  let target = use
  while (target.parent.object === target || bare(target.parent) === bare(target)) target = target.parent
  const { parent } = target
  const isChanging = parent.callee === target && /^(push|unshift|splice|pop|shift)$/.test(target.property?.name)
  const isMerged = parent.arguments?.[0] === target && textOf(parent.callee) === 'Object.assign'
  return (parent.type === 'AssignmentExpression' && parent.left === target) || isChanging || isMerged ? parent : undefined
}

/** Returns the file that a relative import names. @param {string} name @param {File} from */
export function findImport(name, from) {
  const path = resolve(dirname(from.path), name)
  const candidates = name.startsWith('.') ? [...ENDINGS.map(it => path + it), path.replace(/js(x?)$/, 'ts$1')] : []
  return candidates.find(it => /\.([cm]?[jt]sx?|json)$/.test(it) && isFile(it))
}

/** @param {string} path */
function isFile(path) {
  try {
    return statSync(path).isFile()
  } catch {
    return false
  }
}

/**
 * Returns a module that exports an expression, with only the statements that it depends on. Each keeps its line.
 * @param {Node} expression
 * @param {Node} forbidden What it must not depend on.
 * @returns {{ text: string, parts: Node[] } | undefined} Nothing if it depends on a parameter, on a condition, or on `forbidden`.
 */
export function moduleOf(expression, forbidden) {
  const parts = new Map([[expression, '']])
  for (const part of parts.keys()) {
    if (contains(part, forbidden)) return undefined
    for (const id of within(part).map(bindingOf)) {
      if (!id || contains(part, id)) continue
      const declarer = declarerOf(id)
      if ((isFunction(declarer) && declarer.id !== id) || declarer.parent.parent?.type.startsWith('For')) return undefined
      parts.set(declarer, declarationOf(declarer))
      for (const change of usesOf(id).flatMap(use => changeAt(use) ?? [])) {
        let statement = change
        while (!contains(statement.parent, id)) statement = statement.parent
        parts.set(statement, textOf(statement))
      }
    }
  }
  parts.delete(expression)
  const outermost = [...parts].filter(([node]) => ![...parts.keys()].some(it => it !== node && contains(it, node)))
  let text = ''
  for (const [node, code] of [...outermost.sort(([a], [b]) => a.start - b.start), [expression, `export default (${textOf(expression)})`]]) {
    text += `${'\n'.repeat(Math.max(node.loc.start.line - text.split('\n').length, 0))}${code};`
  }
  return { text, parts: [...parts.keys()] }
}

/** @param {Node} declarer */
function declarationOf(declarer) {
  const [text, { source }] = [textOf(declarer), declarer.parent]
  if (source) return `import ${declarer.type === 'ImportSpecifier' ? `{ ${text} }` : text} from ${textOf(source)}`
  return declarer.type === 'VariableDeclarator' ? `let ${text}` : text
}
