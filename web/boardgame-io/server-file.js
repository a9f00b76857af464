// Reads what a boardgame.io server's file asks for, and names what cannot be carried over. Real ones connect to their
// production databases as they load, so the file never runs.

/** @import { File, Node } from './syntax.js' */
/** @import { Evaluator } from './values.js' */

import { dirname } from 'node:path'

import { bare, bindingOf, changeAt, contains, isCall, isFunction, moduleOf, placeOf, textOf, usesOf, within } from './syntax.js'
import { importOf, touchesOf } from './touches.js'
import { Fields, Named, Unknown } from './values.js'

/** @typedef {{ path: string, text: string, place: string, env?: Evaluator['env'] }} GameSource A module that exports a game or a list of them, in place of the file `path`. */
/** @typedef {{ isError: boolean | 'deploy', text: string, flag?: string }} Finding `flag` settles it. */
/** @typedef {{ text: string, dir: string, file?: string, imported?: string }} Effect Code that may change a game, if `imported` is unset or part of one, and its `file` is not. It is in `dir`. */
/**
 * @typedef {object} ServerFile
 * @property {GameSource[]} games
 * @property {Finding[]} findings
 * @property {Effect[]} effects
 * @property {unknown} [origins]
 * @property {number} [port]
 * @property {number} [apiPort]
 * @property {{ dir: string, place: string }} [site]
 * @property {{ alphabet: string, length: number }} [matchIds]
 */

const SERVER = 'boardgame.io/server.Server()'
const STATIC = 'koa-static()'
const LOGIN = /^(authenticate|generate)Credentials$/
/** The call that starts a server of Koa, Express or Node. */
const LISTENS = /\(\)\.listen$/
const DATABASE = /^(\.app\.context)?\.db/
/** What cannot keep anybody out of the lobby: these packages' middleware, and a route with a fixed path outside it. */
const OPEN_MIDDLEWARE = /^(@koa\/cors|koa2?-(cors|compress|sslify|logger|helmet|body|bodyparser|etag|conditional-get|favicon))(\.\w+)?\(\)$/
const OTHER_PATH = /^\/(?!games\b)([\w.-]+(\/.*)?)?$/i
const ROUTE = /^\.router(\.\w+\(\))*\.(get|post|put|patch|delete|del|all|use)$/
const APP_SETTING = /^\.app\.(on|proxy|keys|silent)$/
const DECISION = /^(If|Throw)Statement$|^(Conditional|Logical)Expression$/
/** Files that are searched for the call of `Server`. */
const FILES_MAX = 200
/** Files that are searched for changes of a game. */
const FILES_READ_MAX = 2_000
const QUOTE_CHARS = 60
const NOTES = {
  db: '`db` is ignored: the cluster stores the matches, and does not import earlier ones. --keep sets their expiry',
  transport: '`transport` is ignored: the nodes share their sockets themselves',
  https: '`https` is ignored: give the nodes a certificate, or put them behind a proxy',
}

/** @param {Node} node */
function quote(node) {
  const text = textOf(node).replace(/\s+/g, ' ')
  return `\`${text.length > QUOTE_CHARS ? `${text.slice(0, QUOTE_CHARS)}…` : text}\``
}

/** Returns the names of the files and packages that a file imports. @param {File} file @returns {string[]} */
export const importsOf = ({ nodes }) => nodes.flatMap(it => importOf(it) ?? [])

/** Follows a variable that never changes to its value's expression. @param {Node} node @returns {Node} */
function followed(node) {
  const id = bindingOf(bare(node))
  return id?.parent.init && id.parent.id === id && !usesOf(id).some(changeAt) ? bare(id.parent.init) : bare(node)
}

class Reader {
  /** @type {ServerFile} */
  result = { games: [], findings: [], effects: [] }
  /** What has been named as a whole. @type {Node[]} */
  #named = []
  /** The calls of `run`. @type {Node[]} */
  #runs = []

  /** @param {Evaluator} values */
  constructor(values) {
    this.values = values
  }

  /** @param {Node} node @param {string} text @param {{ isError?: Finding['isError'], flag?: string }} [more] */
  #report(node, text, { isError = false, flag } = {}) {
    this.result.findings.push({ isError, text: `${placeOf(node)}: ${text}`, flag })
  }

  /** @param {Node} node @param {string} what @param {Finding['isError']} [isError] */
  #reportLogin(node, what, isError = true) {
    const advice = 'Pass --ignore-auth to let anybody join. With API_SECRET on the nodes, only your own backend can call the lobby'
    this.#report(node, `${what}, and no such check can run here. ${advice}`, { isError, flag: 'ignore-auth' })
  }

  /** @param {Node} node */
  #nameOf(node) {
    const value = this.values.attempt(node)
    return value instanceof Named ? value.name : ''
  }

  /** Returns a valid value, or else reports its flag. @param {Node | undefined} node @param {string} flag @param {(value: any) => boolean} isValid @param {boolean} [isError] */
  #setting(node, flag, isValid, isError = true) {
    try {
      const value = node && this.values.known(node)
      if (value === undefined || isValid(value)) return value
      throw new Unknown(node)
    } catch (error) {
      if (!(error instanceof Unknown)) throw error
      const cause = contains(node, error.node) ? '' : ` (because of ${placeOf(error.node)})`
      this.#report(node, `cannot tell the value of ${quote(node)}${cause} without running it: pass --${flag}`, { isError, flag })
      return undefined
    }
  }

  /** @param {Node | undefined} node @param {string} flag */
  #port(node, flag) {
    const port = this.#setting(node, flag, it => /^\d+$/.test(it) && it < 65_536, false)
    return port === undefined ? undefined : Number(port)
  }

  /** Returns an object's members. One that cannot be read whole may have a login check. @param {Node | undefined} node @returns {Fields} */
  #options(node) {
    const value = node ? (this.values.attempt(node) ?? new Fields()) : new Fields()
    const unread = value instanceof Fields ? value.open : node
    if (unread) this.#reportLogin(unread, `${quote(unread)} may add a login check to the server's options`)
    return value instanceof Fields ? value : new Fields()
  }

  /** @param {string} path */
  read(path) {
    const { values } = this
    const files = new Set([values.read(path)])
    /** @type {Node[]} */
    let calls = []
    for (const file of files) {
      calls = file.nodes.filter(
        (/** @type {Node} */ it) => isCall(it) && `${this.#nameOf(it.callee)}()` === SERVER && values.isReached(it) !== false,
      )
      if (calls.length > 0 || files.size > FILES_MAX) break
      for (const found of importsOf(file).flatMap(name => values.readImport(name, file) ?? [])) files.add(found)
    }
    const [call, second] = calls
    if (!call) throw new Error(`${placeOf(values.read(path).program)}: found no call of Server from boardgame.io/server`)
    if (second) this.#report(second, 'this is a second server. Give each a file of its own', { isError: true })
    const { games, parts } = this.#readServer(call)
    for (const node of [...files].flatMap(it => it.nodes)) if (!this.#named.some(it => contains(it, node))) this.#readUse(node)
    // Whatever the conditions around it are here, they may hold in production.
    for (const { nodes } of values.files.values()) {
      const check = nodes.find(it => LOGIN.test(it.type === 'StringLiteral' ? it.value : it.name))
      if (check) this.#reportLogin(check, `${quote(check)} belongs to a login check`)
    }
    this.#readEffects(call, games, parts)
    return this.result
  }

  /** Notes what may change a game. @param {Node} call @param {Node[]} games @param {Node[]} parts */
  #readEffects(call, games, parts) {
    const { values } = this
    for (const file of values.files.values()) {
      for (const name of importsOf(file)) values.readImport(name, file)
      if (values.files.size <= FILES_READ_MAX) continue
      return this.#report(call, 'the server has too many files to tell its games: pass --game FILE#EXPORT', { isError: true, flag: 'game' })
    }
    const packages = parts.flatMap(it => [it.parent, ...within(it)].flatMap(part => importOf(part) ?? []))
    for (const { node, imported, isLoad } of touchesOf(values, call, games, parts)) {
      let statement = node
      while (!Array.isArray(statement.parent.body)) statement = statement.parent
      const advice = "Move any change into the game's own file, or pass --game FILE#EXPORT to deploy the game as it is there"
      const text = `${placeOf(node)}: ${quote(statement)} does not run here, and may change a game. ${advice}`
      const isPackage = !isLoad && imported !== undefined && packages.includes(imported)
      this.result.effects.push({
        text,
        dir: dirname(node.file.path),
        file: node.file === call.file ? undefined : node.file.path,
        imported: isPackage ? undefined : imported,
      })
    }
  }

  /** Returns the expressions of the games, and the code that is built with them. @param {Node} call */
  #readServer(call) {
    const options = this.#options(call.arguments[0])
    const list = options.get('games')
    const { elements = [list] } = list ? followed(list) : {}
    const [games, parts] = /** @type {Node[][]} */ ([[], []])
    for (const element of elements.map((/** @type {Node} */ it) => (it?.type === 'SpreadElement' ? it.argument : it))) {
      const module = element && moduleOf(element, call)
      if (!module) {
        this.#report(element ?? call, 'cannot tell the games without running the file: pass --game FILE#EXPORT', {
          isError: true,
          flag: 'game',
        })
        continue
      }
      this.result.games.push({ path: element.file.path, text: module.text, place: placeOf(element), env: this.values.env })
      games.push(element)
      parts.push(...module.parts)
    }
    const isOrigin = (/** @type {unknown} */ it) => !it || it === true || typeof it === 'string' || it instanceof RegExp
    const origins = options.get('apiOrigins') ?? options.get('origins')
    this.result.origins = this.#setting(origins, 'origin', it => [it].flat(Infinity).every(isOrigin))
    for (const [key, note] of Object.entries(NOTES)) if (options.has(key)) this.#report(options.get(key), note)
    const transport = options.has('transport') && this.values.attempt(options.get('transport'))
    // Earlier versions take the check as an option of their transport, and a subclass can have any.
    if (transport && (transport.name !== 'boardgame.io/server.SocketIO()' || this.#options(transport.call.arguments[0]).has('auth')))
      this.#reportLogin(options.get('transport'), 'this transport may check logins')
    this.#readIds(options.get('uuid'))
    return { games, parts }
  }

  /** @param {Node | undefined} node */
  #readIds(node) {
    if (!node) return
    const { name, call } = this.values.attempt(node) ?? {}
    const [alphabet, length] =
      name === 'nanoid.customAlphabet()' ? call.arguments.map((/** @type {Node} */ it) => this.values.attempt(it)) : []
    if (typeof alphabet === 'string' && Number.isInteger(length)) this.result.matchIds = { alphabet, length }
    else this.#report(node, '`uuid` is ignored: pass --match-ids ALPHABET:LENGTH for ids of another form', { flag: 'match-ids' })
  }

  /** Reads a node, if it does something with the server. @param {Node} node */
  #readUse(node) {
    const target = isCall(node) ? node.callee : node.type === 'AssignmentExpression' && node.left.object && node.left
    if (!target) return
    if (node.left && textOf(target) === 'process.env.API_SECRET') return this.#reportLogin(node, 'this sets a secret for the lobby')
    const [before, member] = this.#nameOf(target).split(SERVER)
    const isHandedOn = () => before !== 'console.log' && node.arguments?.some((/** @type {Node} */ it) => isPart(this.#nameOf(it)))
    const isPart = (/** @type {string} */ name) => name.startsWith(SERVER) && /^(\.\w+)*$/.test(name.slice(SERVER.length))
    if (member === '.run().then' && node.arguments[0]?.params?.length > 0)
      return this.#reportLogin(node, 'this callback gets the HTTP server, so it may check logins', 'deploy')
    if (member === undefined && LISTENS.test(before))
      return this.#report(node, `${quote(node)} starts another server, which does not run here. Run its routes in a process of their own`)
    if (member === undefined ? !isHandedOn() : /^\.kill$|^\.run\(\)\.(then|catch|finally)/.test(member)) return
    if (member === '.run') return this.#readRun(node)
    if (/^\.app(\.use\(\))*\.use$/.test(member ?? '') && node.arguments?.[0] && this.#readSite(node.arguments[0])) return
    this.#named.push(node)
    if (member?.startsWith('.auth')) this.#reportLogin(node, `${quote(node)} belongs to a login check`)
    else if (member?.match(DATABASE)) this.#report(node, `${quote(node)} does not run. Idle matches expire, as --keep sets`)
    else if (this.#isOpen(node, member ?? '')) this.#report(node, `${quote(node)} does not run`)
    else this.#reportLogin(node, `${quote(node)} may keep strangers out of the lobby`, 'deploy')
  }

  /** Whether a use of the server is known to let every request of the lobby pass. @param {Node} node @param {string} member @returns {boolean} */
  #isOpen(node, member) {
    const [first] = node.arguments ?? []
    const earlier = node.callee?.object
    const [, chained] = earlier && isCall(earlier) ? this.#nameOf(earlier.callee).split(SERVER) : []
    if (chained && !this.#isOpen(earlier, chained)) return false
    if (!first || APP_SETTING.test(member)) return APP_SETTING.test(member)
    if (ROUTE.test(member)) {
      const path = this.values.attempt(first)
      return typeof path === 'string' && OTHER_PATH.test(path) && (path !== '/' || !member.endsWith('.use'))
    }
    if (!member.endsWith('.use')) return false
    // `run` adds the lobby's routes before it calls back.
    const isLate = this.#runs.some(run => run !== node && contains(run, node))
    return isLate || OPEN_MIDDLEWARE.test(this.#nameOf(first)) || this.#nameOf(first) === STATIC
  }

  /** @param {Node} call */
  #readRun(call) {
    const [first] = call.arguments
    const isObject = first && this.values.attempt(first) instanceof Fields
    const config = this.#options(isObject ? first : undefined)
    const lobby = this.#options(config.get('lobbyConfig'))
    this.#runs.push(call)
    const isPrivate = lobby.has('apiPort') && this.values.env.NODE_ENV === 'production'
    if (isPrivate) this.#reportLogin(lobby.get('apiPort'), '`apiPort` may keep strangers out of the lobby', 'deploy')
    if (this.values.isReached(call) === false) return
    this.result.port = this.#port(isObject ? config.get('port') : first, 'port')
    this.result.apiPort = this.#port(lobby.get('apiPort'), 'api-port')
    this.#readIds(lobby.get('uuid'))
  }

  /** Returns whether a middleware or a second app only serves files. @param {Node} node @returns {boolean} */
  #readMounted(node) {
    const app = this.values.attempt(node)
    if (app?.name !== 'koa()') return this.#readSite(node)
    const isUse = (/** @type {Node} */ it) => isCall(it) && it.callee.object && this.values.attempt(it.callee.object)?.call === app.call
    const uses = /** @type {Node[]} */ (app.call.file.nodes.filter(isUse))
    return uses.length > 0 && uses.map(it => it.arguments[0] && this.#readSite(it.arguments[0])).every(Boolean)
  }

  /** Returns whether a middleware only serves files. @param {Node} node @returns {boolean} */
  #readSite(node) {
    const { name, call } = this.values.attempt(node) ?? {}
    if (name === 'koa-mount()' && (call.arguments.length === 1 || this.values.attempt(call.arguments[0]) === '/'))
      return this.#readMounted(call.arguments.at(-1))
    if (name !== STATIC) {
      const parts = isFunction(bare(node)) ? within(node) : []
      // The usual fallback to index.html.
      const isFallback =
        parts.some(it => it.value === 'index.html' || it.value === '/index.html') &&
        parts.some(it => isCall(it) && this.#nameOf(it) === STATIC)
      return isFallback && !parts.some(it => DECISION.test(it.type))
    }
    if (this.values.isReached(node) === false) {
      this.#report(node, 'the site is left out, because its condition is false here. To serve it, pass --site DIR', { flag: 'site' })
      return true
    }
    if (this.result.site) return false
    const dir = this.#setting(call.arguments[0], 'site', it => typeof it === 'string')
    if (call.arguments[1] && /\b(index|extensions|hidden)\b/.test(textOf(call.arguments[1])))
      this.#report(call.arguments[1], "the site's options are ignored")
    if (dir !== undefined) this.result.site = { dir, place: placeOf(node) }
    return true
  }
}

/** @param {Evaluator} values @param {string} path @returns {ServerFile} */
export const readServerFile = (values, path) => new Reader(values).read(path)
