// Makes a bundle list its classes, their instances and the game's variables as it loads, for module-data.js.

/** @import { BuildResult } from 'esbuild' */
/** @import { File, Node } from './syntax.js' */

import { dirname, resolve } from 'node:path'

import { OWN_DIR, ownFilesOf } from './bundler.js'
import { initialiserOf, memoOf } from './lazy.js'
import { bindingOf, declarerOf, isFunction, parseFile } from './syntax.js'

/** @typedef {[at: number, text: string]} Insertion */

/** It is unset once the bundle has loaded. What a later call makes would not be the same in each process. */
const LISTS = 'serverv2Lists'
const OPENING = `var ${LISTS} = { classes: [], instances: [], variables: [], tables: [], memos: [] }, serverv2Remember = it => (typeof it === 'object' && it && globalThis.serverv2Module?.remember?.(it), it);`
const CLOSING = [
  `;for (const compute of ${LISTS}.tables) try { compute() } catch {}`,
  // The server freezes their prototypes.
  `globalThis.serverv2Classes?.push(...${LISTS}.classes);`,
  `globalThis.serverv2Module = ${LISTS}; ${LISTS} = undefined;`,
].join(' ')

/** As `node --disable-proto=delete` does, this makes `G.scores[name] = 1` work for every name. */
const PLAIN_PROTO = ' delete Object.prototype.__proto__;'

/** Whether a node needs the accessor `__proto__`. Compilers' helpers prefer `getPrototypeOf` and `setPrototypeOf`. @param {Node} node */
const usesProto = node =>
  node.property?.name === '__proto__' && !node.file.text.slice(Math.max(node.start - 300, 0), node.end + 300).includes('etPrototypeOf')

/** Returns the place of a block's first statement. @param {Node} block */
const startOf = block => block.directives.at(-1)?.end ?? (block.parent ? block.start + 1 : 0)

/** Lists a class, or a function that may be a constructor. @param {Node} node @returns {Insertion[]} */
function classInsertions(node) {
  const { type, id, init, body, start, parent } = node
  // Nothing can restore a private field.
  const isPrivate = (/** @type {Node} */ it) => it.type.startsWith('ClassPrivate') && !it.static
  if (type === 'ClassBody') {
    const isBase = /^(Object|Array|Map|Set)$/.test(parent.superClass ? parent.superClass.name : 'Object')
    const field = isBase ? ` #serverv2 = ${LISTS}?.instances.push(this);` : ''
    return body.some(isPrivate) ? [] : [[start + 1, ` static { ${LISTS}?.classes.push(this) }${field}`]]
  }
  const statement = type === 'FunctionDeclaration' ? node : init?.type === 'FunctionExpression' && parent
  const isConstructor = statement && /^_*[A-Z]/.test(id.name ?? '') && Array.isArray(statement.parent.body)
  if (!isConstructor) return []
  return [
    [startOf((init ?? node).body), ` if (new.target) ${LISTS}?.instances.push(this);`],
    [statement.end, ` ${LISTS}?.classes.push(${id.name});`],
  ]
}

/** Returns the function that runs a node. A class's field runs later than the class, as a function does. @param {Node} node @returns {Node} */
const runnerOf = node => (!node.parent || isFunction(node) || /^Class\w*Property$/.test(node.type) ? node : runnerOf(node.parent))

/** Whether this use of a name assigns to it. @param {Node} node @returns {boolean} */
function isAssigned(node) {
  const { parent } = node
  if (/^(Object|Array)Pattern$|^RestElement$/.test(parent.type) || parent.value === node) return isAssigned(parent)
  if (parent.type === 'AssignmentPattern') return parent.left === node && isAssigned(parent)
  return parent.type === 'UpdateExpression' || (parent.left === node && /^(AssignmentExpression|For\w+Statement)$/.test(parent.type))
}

/** Lists the variables of the game's files that a function can use later. @param {File} file @param {Set<string>} inputs @param {Set<string>} own @returns {Insertion[]} */
function variableInsertions({ text, nodes }, inputs, own) {
  // esbuild names each file in a comment before its code.
  const heads = [...text.matchAll(/^\/\/ (.*)$/gm)].filter(([, name]) => inputs.has(name))
  const ranges = heads.flatMap(({ 1: name, index }, at) => (own.has(name) ? [[index, heads[at + 1]?.index ?? text.length]] : []))
  const isOwn = (/** @type {Node} */ { start }) => ranges.some(([from, to]) => from <= start && start < to)
  /** Whether a function assigns to each. @type {Map<Node, boolean>} */
  const used = new Map()
  for (const node of nodes) {
    const id = node.type === 'Identifier' && isOwn(node) && !declarerOf(node) && bindingOf(node)
    if (!id || !isOwn(id)) continue
    const runner = runnerOf(node)
    // esbuild initialises a file that is required in such a function, and only once.
    if (runner === runnerOf(id.scope) || runner.parent?.parent?.callee?.name === '__esm') continue
    used.set(id, Boolean(used.get(id)) || isAssigned(node))
  }
  return [...Map.groupBy(used, ([id]) => (isFunction(id.scope) ? id.scope.body : id.scope))].flatMap(([block, variables]) => {
    if (!block.directives) return []
    const entries = variables.map(([{ name }, isSet]) => `['${name}', () => ${name}${isSet ? `, $value => ${name} = $value` : ''}]`)
    const isChanged = (/** @type {Node} */ it) => Boolean(used.get(it))
    const tables = variables.flatMap(([id]) => initialiserOf(id, isChanged) ?? [])
    const computed = tables.map(code => ` ${LISTS}?.tables.push(() => { ${code} });`).join('')
    const memos = variables.flatMap(([id]) => {
      const result = memoOf(id, isChanged)
      if (!result) return []
      return /** @type {Insertion[]} */ ([
        [startOf(block), ` ${LISTS}?.memos.push(() => ${id.name});`],
        [result.start, 'serverv2Remember(('],
        [result.end, '))'],
      ])
    })
    return [[startOf(block), ` ${LISTS}?.variables.push(${entries.join(', ')});${computed}`], ...memos]
  })
}

/**
 * Returns a build whose script makes the lists. Nothing adds a line, so the source map still fits.
 * @param {Parameters<typeof parseFile>[0]} parse
 * @param {BuildResult} result
 * @param {string} outfile
 * @param {string} root The directory of the build.
 * @returns {BuildResult}
 */
export function withListedModuleData(parse, result, outfile, root) {
  const inputs = result.metafile?.inputs ?? {}
  const own = new Set(ownFilesOf(inputs).filter(name => dirname(resolve(root, name)) !== OWN_DIR))
  /** @param {string} code */
  function listing(code) {
    const file = parseFile(parse, 'rules.js', code)
    /** @type {Insertion[]} */
    const insertions = [
      [startOf(file.program), OPENING + (file.nodes.some(usesProto) ? '' : PLAIN_PROTO)],
      ...file.nodes.flatMap(classInsertions),
      ...variableInsertions(file, new Set(Object.keys(inputs)), own),
      [file.program.body.at(-1).end, CLOSING],
    ]
    insertions.sort(([a], [b]) => a - b)
    const parts = insertions.map(([at, text], count) => code.slice(insertions[count - 1]?.[0] ?? 0, at) + text)
    return parts.join('') + code.slice(insertions.at(-1)?.[0])
  }
  const outputFiles = result.outputFiles?.map(file =>
    file.path === outfile ? { ...file, contents: file.contents, text: listing(file.text) } : file,
  )
  return { ...result, outputFiles }
}
