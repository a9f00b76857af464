// Bundles a game and its board into a pack, with the pack's own esbuild.

/** @import { BuildOptions as EsbuildOptions, BuildResult, Plugin } from 'esbuild' */
/** @import { BuildOptions } from './build.js' */
/** @import { Project } from './project.js' */

import { existsSync } from 'node:fs'
import { dirname, join, posix, resolve } from 'node:path'

import {
  adviceFor,
  boardAdviceFor,
  botAdviceFor,
  droppedAdviceFor,
  guessSeats,
  remoteAdviceFor,
  seatAdviceFor,
  seatsFor,
  variableAdviceFor,
} from './advice.js'
import { BUILT, commonOptions, mergedOf, OWN_DIR, ownFilesOf, rulesOptions } from './bundler.js'
import { boardCodeOf, callAdviceFor, callsOf } from './calls.js'
import { withListedModuleData } from './classes.js'
import { globalsOf, nonStrictPackages } from './imports.js'
import { failingModule, inspectRules, isServed, replace, resetAssets, startsWith, writeLook, writeRules } from './output.js'
import { checkFetched, filesIn, importPackage, readProject, readText } from './project.js'
import { styles, surroundingsOf } from './styles.js'

/** A board expects a white page. The styles of a project's own page may be in a layer, so these are in an earlier one. */
const BLANK_PAGE =
  ':root{color-scheme:light}body{display:flow-root;margin:0;padding:16px;background:#fff;color:#000;font-family:system-ui,sans-serif}'
const PROJECT_PAGE = '@layer blank{body{background:#fff;color:#000}}'
/** Finds a rule set that may supply `setupData`. */
const HAS_SETTINGS = /^[\s["']*(settings|options)\b/m
/** Finds a rule set that needs `seats` in pack.json, even for two. */
const NEEDS_SEATS = /^[\s"']*(seats|sides|cooperative|fill_after)\b/m
/** Finds what can make several players active. */
const STAGES = /(activePlayers|setStage)(?!["']?\s*:\s*false)/i
/** Finds what can make `enumerate` return an event. */
const LISTED_EVENT = /\bevent["']?\s*[:,}]|GAME_EVENT/

/** @param {BuildOptions} [options] */
export async function build(options = {}) {
  const [cwd, root] = [process.cwd(), resolve(options.dir ?? '.')]
  /** @type {Set<string>} */
  const warned = new Set()
  const warn = (/** @type {string} */ text) => void (warned.has(text) || (warned.add(text), console.warn(`warning: ${text}`)))
  try {
    // Tailwind and Vite's plugins look for their files in the current directory.
    if (options.project && existsSync(resolve(root, options.project))) process.chdir(resolve(root, options.project))
    return await buildPack(root, options.project ? await readProject(resolve(root, options.project), warn) : undefined, options, warn)
  } catch (error) {
    console.error(`cannot build: ${/** @type {Error} */ (error).message}`)
    return false
  } finally {
    if (!options.watch) process.chdir(cwd)
  }
}

/** @param {string} root @param {Project | undefined} project @param {BuildOptions} options @param {(text: string) => void} warn */
async function buildPack(root, project, { watch = false, seats: writesSeats = false, public: served, esbuild: own = {} }, warn) {
  const dirs = project ? [root, project.root] : [root]
  /** @type {typeof import('esbuild')} */
  const esbuild = await importPackage('esbuild', dirs, 'the build')
  const { parse } = await importPackage('@babel/parser', [OWN_DIR, ...dirs], 'the build')
  const readPack = () => JSON.parse(readText(join(root, 'pack.json')))
  const pack = readPack()
  const assets = pack.assets && join(root, pack.assets, BUILT)
  const common = commonOptions(dirs, project, Boolean(assets), /** @type {EsbuildOptions} */ (own))
  const publicDir = served ? resolve(root, served.dir) : project?.publicDir
  if (served && !existsSync(String(publicDir))) throw new Error(`${publicDir} does not exist: correct \`public\` in build.mjs`)
  const offered = publicDir ? filesIn(publicDir) : []
  const isStored = (/** @type {string} */ file) => assets && isServed(file)
  const stored = offered.filter(isStored)
  if (pack.look)
    droppedAdviceFor(
      offered.filter(file => !isStored(file)),
      Boolean(assets),
    ).forEach(warn)
  checkFetched(stored.map(file => join(String(publicDir), file)))
  // macOS may store `ä` as two code points.
  const files = stored.map(file => posix.join('/', served?.url ?? '', file.normalize()).slice(1))
  if (assets) resetAssets(assets, new Map(stored.map((file, at) => [files[at], join(String(publicDir), file)])))
  /** The texts of the game or the board, by file. @param {BuildResult} result @returns {[string, string][]} */
  const sourcesOf = ({ metafile }) =>
    ownFilesOf(metafile?.inputs ?? {})
      .map(file => resolve(root, file))
      .filter(file => /\.[cm]?[jt]sx?$/.test(file) && dirname(file) !== OWN_DIR && existsSync(file))
      .map(file => [file, readText(file)])
  const joined = (/** @type {[string, string][]} */ sources) => sources.map(([, text]) => text).join('\n')

  const appSource = project ? textIn(join(project.root, 'src'), /(?<!\.test|\.spec)\.[jt]sx?$/).replace(/^[ \t]*\/\/.*/gm, '') : ''
  /** @type {[string, string][]} */
  let boardSources = []
  let boardSource = ''
  /** @type {Set<string>} */
  let rulesFiles = new Set()
  const boardCode = () => boardSources.map(([file, text]) => boardCodeOf(text, rulesFiles.has(file)))
  const usesChat = () => boardSource.includes('sendChatMessage')
  const boardFacts = () => JSON.stringify([usesChat(), callsOf(boardCode())])
  /** @type {Awaited<ReturnType<typeof bundle>> | undefined} */
  let rules
  /** @param {BuildResult} result */
  function finishLook(result) {
    writeLook(result, join(root, pack.look), assets, project ? PROJECT_PAGE : BLANK_PAGE)
    const before = boardFacts()
    boardSources = sourcesOf(result)
    boardSource = joined(boardSources)
    boardAdviceFor(boardSource, files).forEach(warn)
    remoteAdviceFor(readText(join(root, pack.look))).forEach(warn)
    if (boardFacts() !== before) rules?.again()
  }
  /** @param {BuildResult} built */
  async function finishRules(built) {
    const result = withListedModuleData(parse, built, join(root, pack.rules), root)
    const inspected = inspectRules(result, join(root, pack.rules))
    const sources = sourcesOf(result)
    rulesFiles = new Set(sources.map(([file]) => file))
    const [source, ruleSets] = [joined(sources), textIn(join(root, 'rulesets'), /./)]
    const guess = () => guessSeats(`${source}\n${appSource}`, count => startsWith(result, join(root, pack.rules), count))
    const seats = inspected && seatsFor(inspected, readPack().seats, writesSeats ? guess : undefined, warn)
    if (seats && (seats.min !== 2 || seats.max !== 2 || NEEDS_SEATS.test(ruleSets))) {
      replace(join(root, 'pack.json'), `${JSON.stringify({ ...readPack(), seats }, null, 2)}\n`)
      console.log(`pack.json now has the game's ${seats.min} to ${seats.max} seats`)
    }
    const declared = readPack().seats ?? { min: 2, max: 2 }
    if (inspected) adviceFor(inspected, { source, boardSource }, declared, HAS_SETTINGS.test(ruleSets)).forEach(warn)
    const moveNames = inspected?.engine.game.moveNames
    if (inspected) callAdviceFor(boardCode(), inspected.game, moveNames).forEach(warn)
    variableAdviceFor(`${source}\n${boardSource}`, common.define ?? {}).forEach(warn)
    if (project && boardSource) seatAdviceFor(boardSource, appSource, declared).forEach(warn)
    const inputs = Object.keys(result.metafile?.inputs ?? {}).map(file => resolve(root, file))
    const others = inputs.filter(file => dirname(file) !== OWN_DIR && !/<define:|thawed:|node_modules.boardgame\.io[\\/]/.test(file))
    const [usesStages, listsEvents] = [STAGES, LISTED_EVENT].map(it =>
      others.some(file => !existsSync(file) || it.test(readText(file, { fatal: false }))),
    )
    const botAdvice = inspected ? botAdviceFor(inspected, declared) : []
    botAdvice.forEach(warn)
    const facts = { usesStages, listsEvents, botsCanMove: botAdvice.length === 0 }
    await writeRules(esbuild, result, join(root, pack.rules), assets, facts, callsOf(boardCode(), moveNames))
  }

  let isBuilt = true
  if (pack.look) {
    const imports =
      project &&
      (await surroundingsOf(esbuild, project, common, warn).catch(error => void warn(`the app's styles are left out: ${error.message}`)))
    const page = { html: project?.html, files, base: `assets/${BUILT}/public` }
    const plugins = [
      ...(common.plugins ?? []),
      nonStrictPackages,
      styles(dirs, project, warn),
      lookEntry(dirs, project && page, imports ?? []),
    ]
    const options = { ...common, entryPoints: ['look:entry'], format: /** @type {const} */ ('esm'), target: 'es2020', minify: true }
    // Only the author's tools read the map.
    options.sourcemap = 'external'
    const inject = [...(common.inject ?? []), 'look:globals']
    isBuilt = (await bundle(esbuild, pack.look, { ...options, ...own, ...mergedOf(common), plugins, inject }, watch, finishLook)).isBuilt
  }
  rules = await bundle(esbuild, pack.rules, rulesOptions(common, own, usesChat), watch, finishRules)
  return isBuilt && rules.isBuilt
}

/** Returns the text of some files below a directory. @param {string} dir @param {RegExp} names */
const textIn = (dir, names) =>
  filesIn(dir).reduce((text, file) => (names.test(file) ? `${text}\n${readText(join(dir, file), { fatal: false })}` : text), '')

/**
 * Builds one file of the pack, and goes on doing so with `watch`.
 * @param {typeof import('esbuild')} esbuild
 * @param {string} name
 * @param {EsbuildOptions} options
 * @param {boolean} watch
 * @param {(result: BuildResult) => void | Promise<void>} write Throws if the server could not use the result.
 */
async function bundle(esbuild, name, options, watch, write) {
  const outfile = join(String(options.absWorkingDir), name)
  /** @type {(isBuilt: boolean) => void} */
  let settle
  /** @type {Promise<boolean>} */
  const first = new Promise(resolve => (settle = resolve))
  /** @param {BuildResult} result */
  async function finish(result) {
    const [error] = result.errors
    const location = error && locationOf(error)
    const place = location ? `${location.file}:${location.line}: ` : ''
    try {
      const named = [...Object.keys(result.metafile?.inputs ?? {}), ...result.errors.flatMap(it => it.location?.file ?? [])]
      checkFetched(named.map(file => resolve(String(options.absWorkingDir), file.replace(/^svg-\w+:|\?\w*$/g, ''))))
      if (error) throw new Error(error.text)
      await write(result)
      console.log(`built ${name}`)
      return true
    } catch (thrown) {
      const message = /** @type {Error} */ (thrown)?.message ?? String(thrown)
      console.error(`cannot build ${name}: ${place}${message}`)
      // The page /rules/ then shows the reason, instead of an outdated game.
      if (watch) replace(outfile, failingModule(message, location, String(options.absWorkingDir)))
      return false
    }
  }
  /** @type {Plugin} */
  const writer = { name: 'write', setup: ({ onEnd }) => onEnd(result => finish(result).then(settle)) }
  const bundler = await esbuild.context({ ...options, outfile, plugins: [...(options.plugins ?? []), writer] })
  const again = () => bundler.rebuild().catch(() => {})
  await (watch ? bundler.watch() : again().finally(() => bundler.dispose()))
  return { isBuilt: await first, again }
}

/** Returns the place of an error. An export that the generated entry misses is a mistake of the file that lacks it. @param {import('esbuild').Message} error */
function locationOf({ detail, location, text }) {
  if (detail instanceof Error || !location) return null
  const [, file] = (location.file.startsWith('look:') && /^No matching export in "(.+?)"/.exec(text)) || []
  return file ? { ...location, file, line: 1, column: 0 } : location
}

/** Puts the project's page and what the app sets up before `src/look`. @param {string[]} dirs @param {object | undefined} page @param {string[]} imports @returns {Plugin} */
const lookEntry = (dirs, page, imports) => ({
  name: 'look-entry',
  setup({ onResolve, onLoad, resolve }) {
    const lines = [...(page ? ['look:page'] : []), ...imports].map(path => `import ${JSON.stringify(path)}`)
    /** @type {Record<string, string>} */
    const modules = {
      'look:globals': globalsOf(dirs),
      'look:entry': [...lines, "export * from './src/look'", "export { default } from './src/look'"].join('\n'),
      'look:page': `import { showPage } from ${JSON.stringify(join(OWN_DIR, 'page.js'))}\nshowPage(${JSON.stringify(page)})`,
    }
    onResolve({ filter: /^look:/ }, ({ path }) => ({ path, namespace: 'look' }))
    onLoad({ filter: /./, namespace: 'look' }, ({ path }) => ({ contents: modules[path], resolveDir: dirs[0] }))
    onResolve({ filter: /^react-dom\/client$/ }, async ({ path, kind, resolveDir, pluginData }) => {
      const isMissing = !pluginData && (await resolve(path, { kind, resolveDir, pluginData: { isNested: true } })).errors.length > 0
      return isMissing ? { path: join(OWN_DIR, 'legacy-root.js') } : undefined
    })
  },
})
