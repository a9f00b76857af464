// Computes the values of expressions from their syntax: literals, variables, imports, the environment and paths.
//
// It calls no code of the project or of its packages. What a package returns is only a name.

/** @import { File, Node } from './syntax.js' */

import path from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'

import { bare, bindingOf, changeAt, contains, declarerOf, findImport, isCall, isFunction, isMember, parseFile, usesOf } from './syntax.js'

const DEPTH_MAX = 100
const METHODS = /^(split|trim|replace|toLowerCase|toUpperCase|toString|startsWith|includes|map|filter|concat|flat|join)$/
const LOCALHOST = /localhost:\d+/
/** Compilers wrap `require` in these. */
const INTEROP = /^_+(import(Default|Star)|interopRequire\w+|toESM)$/
/** @type {Record<string, (a: any, b: any) => unknown>} */
const OPERATORS = {
  '+': (a, b) => a + b,
  '-': (a, b) => a - b,
  '*': (a, b) => a * b,
  '===': (a, b) => a === b,
  '!==': (a, b) => a !== b,
  '==': (a, b) => String(a ?? null) === String(b ?? null),
  '!=': (a, b) => String(a ?? null) !== String(b ?? null),
}

/** Thrown for an expression whose value only a run would show. */
export class Unknown extends Error {
  /** @param {Node} node */
  constructor(node) {
    super()
    this.node = node
  }
}

/** Something of a package or of Node, such as `koa-static()` for the result of that function. */
export class Named {
  /** @param {string} name @param {Node} [call] The last call in the name. */
  constructor(name, call) {
    this.name = name
    this.call = call
  }
}

/** An object or a module, with the expression of each member. @extends {Map<string, Node>} */
export class Fields extends Map {
  /** What may add further members. @type {Node | undefined} */
  open
}

export class Evaluator {
  /** The files that have been read, by path. @type {Map<string, File>} */
  files = new Map()
  /** The arguments of the functions that are being evaluated. @type {Map<Node, unknown>} */
  #given = new Map()
  #depth = 0

  /** @param {Parameters<typeof parseFile>[0]} parse @param {string} cwd @param {Record<string, string | undefined>} env */
  constructor(parse, cwd, env) {
    this.parse = parse
    this.env = env
    /** @type {Record<string, any>} */
    this.builtIns = {
      ...{ parseInt, Number, String, Boolean, RegExp, undefined, 'Number.parseInt': parseInt },
      URL: (/** @type {string} */ url, /** @type {string} */ base) => new URL(url, base).href,
      'url.fileURLToPath': fileURLToPath,
      'path.join': path.join,
      'path.dirname': path.dirname,
      'path.normalize': path.normalize,
      'path.resolve': (/** @type {string[]} */ ...parts) => path.resolve(cwd, ...parts),
      'process.cwd': () => cwd,
      'boardgame.io/server.Origins.LOCALHOST': LOCALHOST,
      'boardgame.io/server.Origins.LOCALHOST_IN_DEVELOPMENT': env.NODE_ENV !== 'production' && LOCALHOST,
    }
  }

  /** @param {string} name */
  read(name) {
    const file = this.files.get(name) ?? parseFile(this.parse, name)
    this.files.set(name, file)
    return file
  }

  /** Returns an imported file, unless it is missing or has a syntax that only its own build knows. @param {string} name @param {File} from */
  readImport(name, from) {
    try {
      const found = findImport(name, from)
      return found ? this.read(found) : undefined
    } catch {
      return undefined
    }
  }

  /** Returns a value, or its `Unknown`. @param {Node} node @returns {any} */
  attempt(node) {
    try {
      return this.valueOf(node)
    } catch (error) {
      if (error instanceof Unknown) return error
      throw error
    }
  }

  /** Returns a value that is no mere name. @param {Node} node @returns {any} */
  known(node) {
    const value = this.valueOf(node)
    if ([value].flat(Infinity).some(it => it instanceof Named)) throw new Unknown(node)
    return value
  }

  /** Whether the conditions around a node hold, or `undefined` if one is unknown. @param {Node} node @returns {boolean | undefined} */
  isReached(node) {
    const { parent } = node
    if (!parent) return true
    const outer = this.isReached(parent)
    if (outer === false || !parent.test || (node !== parent.consequent && node !== parent.alternate)) return outer
    const test = this.attempt(parent.test)
    if (test instanceof Unknown || test instanceof Named) return undefined
    return Boolean(test) === (node === parent.consequent) ? outer : false
  }

  /** @param {Node} node @returns {any} */
  valueOf(node) {
    try {
      if (++this.#depth > DEPTH_MAX) throw new Unknown(node)
      return this.#compute(bare(node))
    } finally {
      this.#depth--
    }
  }

  /** @param {Node} node @returns {any} */
  #compute(node) {
    if (isCall(node)) return this.#call(node)
    if (isMember(node)) return this.#member(this.valueOf(node.object), this.#keyOf(node), node)
    if (isFunction(node)) return (/** @type {unknown[]} */ ...args) => this.#apply(node, args)
    switch (node.type) {
      case 'StringLiteral':
      case 'NumericLiteral':
      case 'BooleanLiteral':
        return node.value
      case 'NullLiteral':
        return null
      case 'RegExpLiteral':
        return new RegExp(node.pattern, node.flags)
      case 'TemplateLiteral':
        return String.raw({ raw: node.quasis.map((/** @type {Node} */ it) => it.value.cooked) }, ...this.#list(node.expressions, true))
      case 'ArrayExpression':
        return this.#list(node.elements, false)
      case 'ObjectExpression':
        return this.#object(node)
      case 'Identifier':
        return this.#variable(node)
      case 'MetaProperty':
        return new Named('import.meta')
      case 'ImportExpression':
        return this.#module(node.source)
      case 'ExportSpecifier':
        return node.parent.source ? this.#member(this.#module(node.parent.source), node.local.name, node) : this.valueOf(node.local)
      case 'SequenceExpression':
        return this.valueOf(node.expressions.at(-1))
      case 'ConditionalExpression':
        return this.valueOf(this.known(node.test) ? node.consequent : node.alternate)
      case 'LogicalExpression': {
        const left = this.known(node.left)
        return (node.operator === '??' ? (left ?? null) === null : Boolean(left) === (node.operator === '&&'))
          ? this.valueOf(node.right)
          : left
      }
      case 'UnaryExpression':
        if (node.operator === '!') return !this.known(node.argument)
        if (node.operator === '+') return Number(this.known(node.argument))
        break
      case 'BinaryExpression':
        if (node.operator in OPERATORS) return OPERATORS[node.operator](this.known(node.left), this.known(node.right))
    }
    throw new Unknown(node)
  }

  /** @param {Node[]} nodes @param {boolean} isKnown @returns {any[]} */
  #list(nodes, isKnown) {
    return nodes.flatMap(it =>
      it?.type === 'SpreadElement' ? this.known(it.argument) : [it && (isKnown ? this.known(it) : this.valueOf(it))],
    )
  }

  /** @param {Node} node A member or a property. */
  #keyOf({ computed, key, property = key }) {
    return String(computed ? this.known(property) : (property.name ?? property.value))
  }

  /** @param {Node} node */
  #object(node) {
    const fields = new Fields()
    for (const it of node.properties) {
      if (it.type !== 'SpreadElement') {
        fields.set(this.#keyOf(it), it.value ?? it)
        continue
      }
      const spread = this.attempt(it.argument)
      if (spread instanceof Fields) for (const [key, value] of spread) fields.set(key, value)
      fields.open ??= spread instanceof Fields ? spread.open : spread ? it : undefined
    }
    return fields
  }

  /** @param {string} name @param {Node} node @param {Node} [call] */
  #named(name, node, call) {
    const { path: file } = node.file
    if (name === '__dirname' || name === 'import.meta.dirname') return path.dirname(file)
    if (name === '__filename' || name === 'import.meta.filename') return file
    if (name === 'import.meta.url') return pathToFileURL(file).href
    return Object.hasOwn(this.builtIns, name) ? this.builtIns[name] : new Named(name, call)
  }

  /** @param {any} owner @param {string} key @param {Node} node @returns {any} */
  #member(owner, key, node) {
    if (owner instanceof Named) {
      if (owner.name === 'process.env') return this.env[key]
      return key === 'default' ? owner : this.#named(`${owner.name}.${key}`, node, owner.call)
    }
    if (owner instanceof Fields && owner.has(key)) return this.valueOf(owner.get(key))
    if (owner instanceof Fields && !owner.open) return key === 'default' ? owner : undefined
    if (Array.isArray(owner) && /^(\d+|length)$/.test(key)) return Reflect.get(owner, key)
    if (owner === undefined && node.type.startsWith('Optional')) return undefined
    throw new Unknown(node)
  }

  /** @param {Node} node @returns {any} */
  #call(node) {
    const [callee, [first]] = [bare(node.callee), node.arguments]
    if (first && (callee.name === 'require' || callee.type === 'Import')) return this.#module(first)
    if (first && (INTEROP.test(callee.name) || callee.property?.name === 'freeze')) return this.valueOf(first)
    let target
    if (isMember(callee)) {
      const [owner, key] = [this.valueOf(callee.object), this.#keyOf(callee)]
      if (owner === undefined && node.type.startsWith('Optional')) return undefined
      const isMethod = METHODS.test(key) && (Array.isArray(owner) || typeof owner === 'string' || typeof owner === 'number')
      target = isMethod ? Reflect.get(Object(owner), key)?.bind(owner) : this.#member(owner, key, callee)
    } else target = this.valueOf(callee)
    if (target instanceof Named) return new Named(`${target.name}()`, node)
    try {
      return target(...this.#list(node.arguments, true))
    } catch (error) {
      throw error instanceof Unknown ? error : new Unknown(node)
    }
  }

  /** Evaluates a function that only declares variables, and returns. @param {Node} node @param {unknown[]} args */
  #apply({ params, body }, args) {
    const statements = body.type === 'BlockStatement' ? body.body : [{ type: 'ReturnStatement', argument: body }]
    const last = statements.find((/** @type {Node} */ it) => it.type !== 'VariableDeclaration')
    if (last?.type !== 'ReturnStatement' || !last.argument) throw new Unknown(body)
    const outer = this.#given
    this.#given = new Map([...outer, ...params.map((/** @type {Node} */ it, /** @type {number} */ at) => [it, args[at]])])
    try {
      return this.valueOf(last.argument)
    } finally {
      this.#given = outer
    }
  }

  /** Returns the value that a declaration gives a name or a pattern. @param {Node} node @returns {any} */
  #declared(node) {
    const { parent } = node
    if (this.#given.has(node)) return this.#given.get(node)
    if (parent.type === 'AssignmentPattern') return this.#declared(parent) ?? this.valueOf(parent.right)
    if (parent.type === 'ObjectProperty') return this.#member(this.#declared(parent.parent), this.#keyOf(parent), node)
    if (parent.type === 'VariableDeclarator' && !parent.parent.parent.type.startsWith('For'))
      return parent.init ? this.valueOf(parent.init) : undefined
    if (parent.type === 'FunctionDeclaration' && parent.id === node) return this.valueOf(parent)
    if (parent.moduleReference?.expression) return this.#module(parent.moduleReference.expression)
    if (!parent.type.startsWith('Import')) throw new Unknown(node)
    const module = this.#module(parent.parent.source)
    return parent.type === 'ImportNamespaceSpecifier' ? module : this.#member(module, parent.imported?.name ?? 'default', node)
  }

  /** @param {Node} node */
  #variable(node) {
    const id = bindingOf(node)
    if (!id) return this.#named(node.name, node)
    let value = this.#declared(id)
    for (const use of usesOf(id)) {
      const change = changeAt(use)
      if (!change || contains(change, node)) continue
      const [target, isReached] = [change.left && bare(change.left), this.isReached(change)]
      const isPlain = change.operator === '='
      if (isReached === false || (value instanceof Named && target !== use)) continue
      if (isPlain && isReached && target === use) value = this.valueOf(change.right)
      else if (isPlain && value instanceof Fields && target.object && bare(target.object) === use)
        value.set(this.#keyOf(target), change.right)
      else if (isReached && Array.isArray(value) && change.callee?.object === use && change.callee.property.name === 'push')
        value.push(...this.#list(change.arguments, false))
      else if (value instanceof Fields && target !== use) value.open ??= change
      else throw new Unknown(change)
    }
    // A function that gets an object may add to it.
    const isHandedOn = (/** @type {Node} */ use) =>
      use !== node && use.parent.arguments?.includes(use) && !/^(console|JSON)$/.test(use.parent.callee.object?.name)
    if (value instanceof Fields && declarerOf(id).type === 'VariableDeclarator') value.open ??= usesOf(id).find(isHandedOn)
    return value
  }

  /** @param {Node} source The name of a file or a package. @returns {any} */
  #module(source) {
    const name = String(this.known(source))
    if (!name.startsWith('.'))
      return new Named(name.replace(/^node:/, '').replace(/^(boardgame\.io\/)(dist\/(cjs\/)?)?(\w+)(\.js)?$/, '$1$4'))
    const found = this.readImport(name, source.file)
    if (!found) throw new Unknown(source)
    const fields = new Fields()
    for (const node of found.nodes) {
      const target = node.type === 'AssignmentExpression' ? node.file.text.slice(node.left.start, node.left.end) : ''
      if (target === 'module.exports') return this.valueOf(node.right)
      const [, key] = /^(?:module\.)?exports\.(\w+)$/.exec(target) ?? []
      const declaration = node.type === 'VariableDeclarator' ? node.parent : node
      if (key) fields.set(key, node.right)
      else if (node.type === 'ExportDefaultDeclaration') fields.set('default', node.declaration)
      else if (node.type === 'ExportSpecifier') fields.set(node.exported.name, node)
      else if (node.id && declaration.parent.type === 'ExportNamedDeclaration') {
        for (const [key, id] of node.file.program.names) if (contains(node.id, id)) fields.set(key, id)
      } else if (node.type === 'ExportAllDeclaration') {
        const others = this.#module(node.source)
        if (others instanceof Fields) for (const [key, value] of others) fields.set(key, fields.get(key) ?? value)
        fields.open ??= others instanceof Fields ? others.open : node
      }
    }
    return fields
  }
}
