// Builds the games of boardgame.io servers into packs whose matches their own clients play.

/** @import { BuildResult, Plugin } from 'esbuild' */
/** @import { Calls } from './calls.js' */
/** @import { Effect, GameSource, ServerFile } from './server-file.js' */

import { accessSync, constants, existsSync, readdirSync, readFileSync, rmSync, statSync, symlinkSync } from 'node:fs'
import { basename, dirname, isAbsolute, join, parse, relative, resolve, sep } from 'node:path'
import { parseEnv } from 'node:util'

import { variableAdviceFor } from './advice.js'
import { commonOptions, OWN_DIR, ownFilesOf, rulesOptions } from './bundler.js'
import { boardCodeOf, callAdviceFor, callsOf } from './calls.js'
import { withListedModuleData } from './classes.js'
import { inspectRules, replace, writeRules } from './output.js'
import { findPackage, importPackage, readText } from './project.js'
import { importsOf, readServerFile } from './server-file.js'
import { trialOf } from './trial.js'
import { Evaluator } from './values.js'

/**
 * @typedef {{ game?: string[], origin?: string[], sources?: string[], site?: string, keep?: string, engine?: string, port?: string,
 *   'api-port'?: string, 'match-ids'?: string, 'no-site'?: boolean, 'ignore-auth'?: boolean, 'open-hands'?: boolean,
 *   spectators?: boolean, production?: boolean }} Options As on the command line.
 */
/** @typedef {Awaited<ReturnType<typeof bundleGames>>[number]} Bundled */
/** @typedef {{ warn: (text: string) => void, watch: (path: string) => void }} Observer `watch` gets what a build depends on. */

const SOURCE = /(?<!\.(test|spec|stories|min|d))\.([cm]?[jt]sx?|vue|svelte|html)$/
const NOT_SOURCES = /^(\.|node_modules$|(build|dist|out|coverage|vendor|tests?|__tests__|cypress|e2e)$)/
/** A larger file is a bundle, which has boardgame.io's own calls. */
const SOURCE_BYTES_MAX = 256 << 10
const SOURCES_MAX = 5_000
/** A package with such a name may have its front end beside it. */
const BACKEND = /(server|backend|api)$/i
const FRONTEND = /^(client|front-?end|web|app|ui)$/i
const SEATS_MAX = 100
const EARLY_INTERNAL = "export { CreateGameReducer, InitializeGame, Game as ProcessGameConfig } from 'boardgame.io/internal'"
const SECONDS = { m: 60, h: 3_600, d: 86_400 }

/** Returns the directory of the nearest package.json. @param {string} dir @returns {string | undefined} */
const packageOf = dir => (existsSync(join(dir, 'package.json')) ? dir : dirname(dir) === dir ? undefined : packageOf(dirname(dir)))
/** @param {string} dir */
const manifestOf = dir => (existsSync(join(dir, 'package.json')) ? JSON.parse(readText(join(dir, 'package.json'))) : {})

/** A project may hold what its author cannot read, such as the volume of a database's container. @param {string} path */
function isReadable(path) {
  try {
    accessSync(path, constants.R_OK)
    return true
  } catch {
    return false
  }
}

/** Lists the sources below some directories. @param {string[]} roots @param {string | undefined} site @param {Observer} observer */
function sourcesIn(roots, site, { warn, watch }) {
  const [dirs, files] = [new Set(roots), /** @type {string[]} */ ([])]
  for (const dir of dirs) {
    watch(dir)
    for (const entry of readdirSync(dir, { withFileTypes: true })) {
      const path = join(dir, entry.name)
      if (entry.isDirectory() && !NOT_SOURCES.test(entry.name) && path !== site && isReadable(path)) dirs.add(path)
      else if (entry.isFile() && SOURCE.test(entry.name) && isReadable(path) && statSync(path).size <= SOURCE_BYTES_MAX) files.push(path)
    }
    if (files.length + dirs.size <= SOURCES_MAX) continue
    warn(`${roots[0]} has too many files to search for the events that players call: pass --sources DIR`)
    break
  }
  files.forEach(watch)
  return files
}

/** Reads `FILE` or `FILE#EXPORT`. @param {string} argument @returns {GameSource} */
function namedGame(argument) {
  const [, file, name] = /** @type {string[]} */ (/^(.*?)(?:#([\w$]+))?$/s.exec(argument))
  if (!existsSync(file)) throw new Error(`--game ${argument}: there is no such file`)
  const isGame = 'it => it?.moves || it?.phases || it?.turn'
  const game = name ? `all.${name}` : `[...new Set([{ ...all }.default, ...Object.values(all)].filter(${isGame}))]`
  return { path: resolve(file), text: `import * as all from ${JSON.stringify(resolve(file))}; export default ${game}`, place: argument }
}

/** Checks the flags, and returns what they set in the section `boardgame`. @param {Options} options */
function settingsOf({ keep, 'match-ids': ids, engine, origin = [], sources = [] }) {
  if (engine !== undefined && !/^(quickjs|node-\d+)$/.test(engine))
    throw new Error(`--engine ${engine}: write quickjs, or one such as node-26`)
  for (const it of origin) {
    if (!/^(\*|null|[a-z][a-z\d+.-]*:\/\/[^/\s*A-Z]+)$/.test(it)) throw new Error(`--origin ${it}: write it as https://game.example, or *`)
  }
  for (const dir of sources)
    if (!existsSync(dir) || !statSync(dir).isDirectory()) throw new Error(`--sources ${dir}: there is no such directory`)
  const [, count, unit] = /^([1-9]\d{0,3})([mhd])$/.exec(keep ?? '') ?? []
  if (keep !== undefined && !count) throw new Error(`--keep ${keep}: write a number with m, h or d, as in 30d`)
  const [, alphabet, length] = /^([\w-]{2,64}):([1-9]|[1-5]\d|6[0-4])$/.exec(ids ?? '') ?? []
  if (ids !== undefined && !alphabet)
    throw new Error(`--match-ids ${ids}: write letters, digits, _ or -, and a length up to 64, as in ABC123:6`)
  return {
    ...(count && { keepSeconds: Number(count) * SECONDS[/** @type {'d'} */ (unit)] }),
    ...(alphabet && { matchIds: { alphabet, length: Number(length) } }),
  }
}

/** Returns the lobby's origins as JSON. @param {unknown} origins */
function originsOf(origins) {
  const all = /** @type {unknown[]} */ ([origins]).flat(Infinity).filter(Boolean)
  return all.includes(true) || all.map(it => (it instanceof RegExp ? { pattern: it.source, flags: it.flags } : it))
}

/** Reads a server's file, with the flags in place of what they name. Throws if anything is in the way. @param {string | undefined} path @param {string} root @param {Options} options @param {Observer} observer */
async function describe(path, root, options, { warn, watch }) {
  /** @type {ServerFile} */
  let server = { games: [], findings: [], effects: [], origins: !options.production && /localhost:\d+/ }
  if (path) {
    const parser = await importPackage('@babel/parser', [OWN_DIR, root], 'reading a server')
    /** @type {Record<string, string | undefined>} */
    const env = { ...process.env, ...(options.production && { NODE_ENV: 'production' }) }
    const values = new Evaluator(parser.parse, root, env)
    const stored = join(root, '.env')
    const { dependencies, devDependencies, scripts } = manifestOf(root)
    const loaders = JSON.stringify([dependencies, devDependencies, scripts])
    try {
      watch(path)
      watch(stored)
      const loadsEnv = /dotenv|env-file|env-cmd|"nx"/.test(`${loaders} ${importsOf(values.read(path))}`)
      if (loadsEnv && existsSync(stored)) for (const [name, value] of Object.entries(parseEnv(readText(stored)))) env[name] ??= value
      server = readServerFile(values, path)
    } finally {
      for (const file of values.files.keys()) watch(file)
    }
    if (env.API_SECRET && (options.production || !process.env.API_SECRET)) {
      const text = `${process.env.API_SECRET ? 'the environment' : relative('.', stored)} has API_SECRET, but the lobby asks for it only if the nodes have that setting`
      const isError = !process.env.API_SECRET
      server.findings.push({ isError, text: isError ? `${text}. Export it, or pass --ignore-auth` : text, flag: 'ignore-auth' })
    }
  }
  const isSettled = (/** @type {string} */ flag) =>
    flag in options || (flag === 'site' && options['no-site']) || (/port$/.test(flag) && options.production)
  const findings = server.findings.filter(({ flag = '' }) => !isSettled(flag))
  const errors = findings.filter(({ isError }) => (isError === 'deploy' ? options.production : isError)).map(it => it.text)
  for (const { text } of findings) if (!errors.includes(text)) warn(text)
  if (options.site) server.site = { dir: resolve(options.site), place: '--site' }
  let site = server.site && !options['no-site'] ? resolve(root, server.site.dir) : undefined
  if (site) watch(site)
  if (site && !statSync(site, { throwIfNoEntry: false })?.isDirectory()) {
    const text = `${server.site?.place}: the site's directory ${relative('.', site)} is missing: build it, or pass --site DIR or --no-site`
    if (options.production) errors.push(text)
    else warn(text)
    site = undefined
  }
  if (errors.length > 0) throw new Error(errors.join('\n'))
  const origins = options.origin?.map(it => it === '*' || it) ?? server.origins
  return { ...server, site, origins, games: options.game?.map(namedGame) ?? server.games }
}

/** Supplies the entry, the game's module, and the game's own boardgame.io. @param {GameSource} source @param {string} entry @param {string} version @returns {Plugin} */
const gameModules = ({ path, text }, entry, version) => ({
  name: 'game-modules',
  setup({ onResolve, onLoad, resolve }) {
    onResolve({ filter: /^match:/ }, it => (it.path === 'match:game' ? { path, suffix: '?game' } : { path: 'rules', namespace: 'match' }))
    onResolve({ filter: /^boardgame\.io\/internal$/ }, it =>
      /^0\.39\.[0-5]$/.test(version) && it.resolveDir === OWN_DIR ? { path: 'internal', namespace: 'early' } : undefined,
    )
    onLoad({ filter: /./, namespace: 'early' }, () => ({ contents: EARLY_INTERNAL, resolveDir: dirname(path) }))
    onLoad({ filter: /./, namespace: 'match' }, () => ({ contents: entry, resolveDir: OWN_DIR }))
    onLoad({ filter: /./, namespace: 'file' }, ({ suffix }) =>
      suffix === '?game' ? { contents: text, loader: /\.[cm]?ts$/.test(path) ? 'ts' : path.endsWith('.tsx') ? 'tsx' : 'jsx' } : undefined,
    )
    onResolve({ filter: /^boardgame\.io\// }, it =>
      it.resolveDir === OWN_DIR ? resolve(it.path, { kind: it.kind, resolveDir: dirname(path) }) : undefined,
    )
  },
})

/** Returns the values of the variables that the server's file passes to a game. @param {GameSource} source @returns {Record<string, string>} */
function variablesOf({ text, env = {} }) {
  const named = [...text.matchAll(/\bprocess\.env\.(?!NODE_ENV\b)(\w+)/g)]
  return Object.fromEntries(named.map(([whole, name]) => [whole, JSON.stringify(env[name]) ?? 'undefined']))
}

/** Bundles each game of a source. @param {typeof import('esbuild')} esbuild @param {GameSource} source @param {string} root @param {Options} options @param {Observer} observer */
async function bundleGames(esbuild, source, root, { spectators, engine = 'quickjs' }, { warn, watch }) {
  const installed = findPackage('boardgame.io/core', [dirname(source.path)])
  if (!installed) throw new Error(`boardgame.io is not installed: install the project's packages in ${root}`)
  const { version } = manifestOf(String(packageOf(dirname(installed))))
  const minor = Number(/^0\.(\d+)\./.exec(version)?.[1])
  if (!(minor >= 39 && minor <= 50)) throw new Error(`boardgame.io ${version} is not supported: install 0.39 to 0.50`)
  const { parse } = await importPackage('@babel/parser', [OWN_DIR, root], 'the build')
  const games = []
  const outfile = join(root, 'rules.js')
  for (let at = 0, count = 1; at < count; at++) {
    const entry = `import { toMatchRules } from './serve.js'
      import source from 'match:game'
      const games = [source].flat()
      export default Object.assign(toMatchRules(games[${at}], ${JSON.stringify({ minor, spectators })}), { siblings: () => games.length })`
    const own = {
      entryPoints: ['match:rules'],
      plugins: [gameModules(source, entry, version)],
      logLevel: /** @type {const} */ ('silent'),
      outfile,
    }
    const common = commonOptions([root], undefined, false, { ...own, define: variablesOf(source) })
    /** @type {BuildResult} */
    const built = await esbuild.build(rulesOptions(common, own, () => false)).catch(({ errors, message }) => {
      const { location, text = message } = errors?.[0] ?? {}
      const file = location && resolve(root, location.file.replace(/\?game$/, ''))
      if (file) watch(file)
      throw new Error(`${file ? `${relative('.', file)}:${location.line}` : source.place}: ${text}`)
    })
    const result = withListedModuleData(parse, built, outfile, root)
    const files = ownFilesOf(result.metafile?.inputs ?? {})
      .map(file => resolve(root, file))
      .filter(file => dirname(file) !== OWN_DIR && existsSync(file))
    files.forEach(watch)
    variableAdviceFor(
      files.map(file => readText(file, { fatal: false })).join('\n'),
      common.define ?? {},
      'write it into the game',
    ).forEach(warn)
    try {
      const inspected = /** @type {import('./advice.js').Inspected} */ (
        inspectRules(result, outfile, engine === 'quickjs' ? { Intl: undefined } : {})
      )
      count = inspected.rules.siblings()
      games.push({ ...inspected, name: String(inspected.engine.game.name), place: source.place, version, minor, files, result, outfile })
    } catch (error) {
      const text = String(/** @type {Error} */ (error)?.message ?? error)
      if (engine === 'quickjs' && result.outputFiles?.some(it => it.path === outfile && /\bIntl\./.test(it.text)))
        warn(`${source.place}: the game may need Intl, which it has only in Node.js`)
      throw new Error(`${source.place}: ${text.replace(/^toRules\(\) takes/, 'this must be').replace('src/rules', 'the game')}`)
    }
  }
  return games
}

/** Returns the effects whose import is no package but an alias, which the reader cannot follow. @param {typeof import('esbuild')} esbuild @param {Effect[]} effects */
async function aliasedOf(esbuild, effects) {
  /** @type {Set<Effect>} */
  const aliased = new Set()
  /** @type {Plugin['setup']} */
  const setup = build =>
    build.onStart(async () => {
      for (const effect of effects) {
        const { imported, dir } = effect
        if (!imported || imported.startsWith('.') || isAbsolute(imported)) continue
        const { path, external } = await build.resolve(imported, { kind: 'require-call', resolveDir: dir })
        if (path ? !external && !/node_modules|\.json$/.test(path) : /^([#~$]|@\/)/.test(imported)) aliased.add(effect)
      }
    })
  const plugins = [{ name: 'aliases', setup }]
  await esbuild.build({
    stdin: { contents: '' },
    bundle: true,
    write: false,
    platform: 'node',
    preserveSymlinks: true,
    logLevel: 'silent',
    plugins,
  })
  return aliased
}

/** @param {string} dir @returns {boolean} */
const isInRepository = dir => existsSync(join(dir, '.git')) || (dirname(dir) !== dir && isInRepository(dirname(dir)))

/** Returns the directories whose sources may call events. @param {string} root @param {string[]} files The games' own. */
function projectOf(root, files) {
  const isPart = BACKEND.test(basename(root)) && !existsSync(join(root, '.git'))
  let top = isPart && isInRepository(root) ? dirname(root) : root
  while (files.some(file => !file.includes('node_modules') && relative(top, file).startsWith(`..${sep}`))) top = dirname(top)
  // Other neighbours may be other projects, whose events this game must not allow.
  const neighbours = isPart && top === root ? readdirSync(dirname(root), { withFileTypes: true }) : []
  return [top, ...neighbours.filter(it => it.isDirectory() && FRONTEND.test(it.name)).map(it => join(it.parentPath, it.name))]
}

/** Whether a file belongs to a game, also to a compiled copy or to one that is not served. @param {string} file @param {string} text @param {string[]} ruleFiles */
function isRules(file, text, ruleFiles) {
  const { name } = parse(file)
  const isCopy = !/^(index|main|app)$/i.test(name) && ruleFiles.some(it => parse(it).name === name)
  const hasGame = /\bmoves["']?\s*:\s*\{/.test(text) && /\b(setup|turn|phases)["']?\s*[:(,]/.test(text)
  const hasMove = /\(\s*\{(?=[^{}]*\bG\b)[^{}]*\bevents\b/.test(text) && !/\bmoves\??\.\w+\(/.test(text)
  return isCopy || hasGame || hasMove || ruleFiles.includes(file)
}

/** Throws if a game cannot be served, and warns if it may not work. @param {Bundled} built @param {Options} options @param {Observer['warn']} warn */
function check({ game, engine, name, place, version, minor }, options, warn) {
  if (game.minPlayers > SEATS_MAX)
    throw new Error(`${place}: ${name} needs ${game.minPlayers} players, but a match has at most ${SEATS_MAX}`)
  if (game.maxPlayers > SEATS_MAX) warn(`${place}: ${name} allows ${game.maxPlayers} players, but a match has at most ${SEATS_MAX}`)
  if (minor < 43 && engine.hasSecrets && !options['open-hands']) {
    const problem = `${name} has a playerView, but a client of boardgame.io ${version} asks for a seat's view without credentials`
    throw new Error(`${place}: ${problem}, so anybody can see any hand. Upgrade to 0.43, or pass --open-hands`)
  }
  if (minor === 39 && Number.parseInt(version.split('.')[2], 10) < 13)
    warn(`a client of boardgame.io ${version} freezes after a lost connection until its player moves: install 0.39.16 and rebuild the site`)
}

/**
 * Writes a pack for each game into `out`, or throws and writes nothing.
 * @param {string[]} paths The servers' files. There may be none with `options.game`.
 * @param {string} out
 * @param {Options} options
 * @param {Observer} observer
 */
export async function buildServers(paths, out, options, observer) {
  const { warn } = observer
  const settings = settingsOf(options)
  if (options.site && options['no-site']) throw new Error('pass only one of --site and --no-site')
  if (paths.length > 1 && options.game) throw new Error("--game replaces the games of one server's file, not of several")
  /** @type {{ port?: number, apiPort?: number }} */
  const ports = {}
  /** @type {Set<string>} */
  const notes = new Set()
  /** @type {(Bundled & { esbuild: typeof import('esbuild'), root: string, calls: Calls, site?: string, manifest: object })[]} */
  const packs = []
  for (const path of paths.length > 0 ? paths.map(it => resolve(it)) : [undefined]) {
    if (path && !existsSync(path)) throw new Error(`${relative('.', path)}: there is no such file`)
    const start = dirname(path ?? namedGame(options.game?.[0] ?? '').path)
    const root = packageOf(start) ?? start
    const esbuild = await importPackage('esbuild', [OWN_DIR, root], 'the build')
    const server = await describe(path, root, options, observer)
    if (packs.length === 0) Object.assign(ports, { port: server.port, apiPort: server.apiPort })
    const games = []
    for (const source of server.games) games.push(...(await bundleGames(esbuild, source, root, options, observer)))
    if (games.length === 0) throw new Error(`${relative('.', String(path))} has no games`)
    const ruleFiles = games.flatMap(it => it.files)
    const isInGame = (/** @type {string | undefined} */ file) => ruleFiles.some(it => it === file)
    const suspects = server.effects.filter(({ file }) => !options.game && !isInGame(file))
    const aliased = await aliasedOf(esbuild, suspects)
    const effects = suspects.filter(it => !it.imported || isInGame(it.imported) || aliased.has(it))
    if (effects.length > 0) throw new Error([...new Set(effects.map(it => it.text))].join('\n'))
    const sources = sourcesIn(options.sources?.map(it => resolve(it)) ?? projectOf(root, ruleFiles), server.site, observer)
    const texts = sources.map(file => readText(file, { fatal: false }))
    const code = texts.map((text, at) => boardCodeOf(text, isRules(sources[at], text, ruleFiles)))
    const hasSite = packs.some(it => it.site)
    if (hasSite && server.site && !options.site) warn(`${server.site} is left out, because a cluster serves one site`)
    for (const [at, built] of games.entries()) {
      const { game, engine, name, version, minor } = built
      check(built, options, warn)
      const twin = packs.find(it => it.name === name)
      if (twin) throw new Error(`${built.place}: the name ${name} is also that of the game in ${twin.place}`)
      callAdviceFor(code, game, engine.game.moveNames).forEach(warn)
      const calls = callsOf(code, engine.game.moveNames)
      // No match is rated, so a player may end one if the site does so.
      if (code.some(it => /(?<!\bctx\??\.)\bevents\W{1,2}endGame\b/.test(it))) calls['events.endGame'] = true
      for (const action of Object.keys(calls)) {
        const word = new RegExp(`\\b${action.split('.').at(-1)}\\b`)
        const found = code.findIndex(it => word.test(it))
        const line = texts[found].split('\n').findIndex(it => word.test(it)) + 1
        notes.add(`players can call ${action}, as in ${relative('.', sources[found])}:${line}`)
      }
      const site = at === 0 && !hasSite ? server.site : undefined
      const { minPlayers, maxPlayers } = game
      const origins = (minor < 45 && !options.origin) || originsOf(server.origins)
      const boardgame = { name, version, minPlayers, maxPlayers, origins, matchIds: server.matchIds, ...settings, site: site && true }
      const manifest = { id: name, version: String(manifestOf(root).version ?? '0.0.0'), rules: 'rules.js', engine: options.engine }
      packs.push({ ...built, esbuild, root, calls, site, manifest: { ...manifest, assets: site && 'site', boardgame } })
    }
  }

  const faults = []
  for (const pack of options.production ? packs : []) {
    for (const { isError, text } of await trialOf(pack, packs.length)) isError ? faults.push(text) : warn(text)
  }
  if (faults.length > 0) throw new Error(faults.join('\n'))

  const dirs = packs.map(({ name }, at) => join(out, `${String(at).padStart(3, '0')}-${name.replace(/[^\w-]/g, '_').slice(0, 64)}`))
  for (const dir of existsSync(out) ? readdirSync(out).map(it => join(out, it)) : []) {
    const isOurs = existsSync(join(dir, 'pack.json')) && readFileSync(join(dir, 'pack.json'), 'utf8').includes('"boardgame"')
    if (isOurs && !dirs.includes(dir)) rmSync(dir, { recursive: true })
  }
  for (const [at, { esbuild, root, result, outfile, calls, site, manifest }] of packs.entries()) {
    const path = join(dirs[at], 'rules.js')
    // The version of a pack must not depend on where this package is.
    const outputFiles = (result.outputFiles ?? []).map(({ path: from, text, contents, hash }) => ({
      ...{ contents, hash, path: from.replace(outfile, () => path) },
      text: text.replaceAll(`${relative(root, OWN_DIR)}/`, 'serverv2-boardgame-io/'),
    }))
    await writeRules(
      esbuild,
      { ...result, outputFiles },
      path,
      undefined,
      { usesStages: true, listsEvents: true, botsCanMove: false },
      calls,
    )
    rmSync(join(dirs[at], 'site'), { force: true })
    if (site) symlinkSync(site, join(dirs[at], 'site'))
    replace(join(dirs[at], 'pack.json'), `${JSON.stringify(manifest, null, 2)}\n`)
  }
  return { packs: dirs, games: packs.map(it => it.name), notes: [...notes], ...ports }
}
