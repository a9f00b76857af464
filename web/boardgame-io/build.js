// Bundles a game and its board into a pack, with the project's own esbuild.

/** @import { BuildOptions as EsbuildOptions, BuildResult, OutputFile, Plugin } from 'esbuild' */
/** @import { BuildOptions } from './build.js' */

import { mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { builtinModules, createRequire } from 'node:module'
import { basename, dirname, join, resolve } from 'node:path'
import { runInNewContext } from 'node:vm'

import { NEXT_ID } from './ids.js'

const LOOK_BYTES_MAX = 4 << 20
const MEDIA = [
  'png',
  'jpg',
  'jpeg',
  'gif',
  'webp',
  'avif',
  'svg',
  'woff',
  'woff2',
  'ttf',
  'otf',
  'mp3',
  'ogg',
  'opus',
  'wav',
  'm4a',
  'mp4',
  'webm',
  'aac',
  'flac',
  'bmp',
  'ico',
  'cur',
  'eot',
]
/** A board expects a white page. */
const BLANK_PAGE =
  ':root{color-scheme:light}body{display:flow-root;margin:0;padding:16px;background:#fff;color:#000;font-family:system-ui,sans-serif}'
/** The part of the pack's assets that each build replaces. */
const BUILT = 'built'

/** @param {BuildOptions} [options] */
export async function build({ dir = '.', watch = false, esbuild = {} } = {}) {
  const root = resolve(dir)
  /** @type {typeof import('esbuild')} */
  const { context } = createRequire(join(root, 'package.json'))('esbuild')
  const pack = JSON.parse(readFileSync(join(root, 'pack.json'), 'utf8'))
  const more = /** @type {EsbuildOptions} */ (esbuild)

  /**
   * @param {'rules' | 'look'} name
   * @param {EsbuildOptions} options
   * @param {(result: BuildResult) => void} write Throws if the server could not use the result.
   */
  async function bundle(name, options, write) {
    const outfile = join(root, pack[name])
    /** @type {(isBuilt: boolean) => void} */
    let settle
    const first = new Promise(resolve => (settle = resolve))
    /** @param {BuildResult} result */
    function finish(result) {
      const [error] = result.errors
      const place = error?.location ? `${error.location.file}:${error.location.line}: ` : ''
      try {
        if (error) throw new Error(place + error.text)
        write(result)
        console.log(`built ${pack[name]}`)
        return true
      } catch (thrown) {
        const message = /** @type {Error} */ (thrown)?.message ?? String(thrown)
        console.error(`cannot build ${pack[name]}: ${message}`)
        // The page /rules/ then shows the reason, instead of an outdated game.
        if (watch) replace(outfile, `throw new Error(${JSON.stringify(message)})\nexport default null\n`)
        return false
      }
    }
    const bundler = await context({
      absWorkingDir: root,
      entryPoints: [`./src/${name}`],
      outfile,
      bundle: true,
      write: false,
      platform: 'browser',
      jsx: 'automatic',
      logLevel: 'warning',
      // If this package is linked, it does not lie below the project's packages.
      nodePaths: [join(root, 'node_modules'), ...(process.env.NODE_PATH ? [process.env.NODE_PATH] : [])],
      ...options,
      ...more,
      loader: { '.js': 'jsx', ...options.loader, ...more.loader },
      define: { 'process.env.NODE_ENV': '"production"', global: 'globalThis', ...more.define },
      plugins: [
        ...(more.plugins ?? []),
        ...(options.plugins ?? []),
        nodeModules,
        { name: 'write', setup: ({ onEnd }) => onEnd(result => settle(finish(result))) },
      ],
    })
    if (watch) await bundler.watch()
    else
      await bundler
        .rebuild()
        .catch(() => {})
        .finally(() => bundler.dispose())
    return await first
  }

  const media = (/** @type {'file' | 'dataurl' | 'empty'} */ loader) => Object.fromEntries(MEDIA.map(type => [`.${type}`, loader]))
  const builds = [
    bundle(
      'rules',
      { format: 'cjs', target: 'es2022', sourcemap: true, plugins: [matchIds], loader: { ...media('dataurl'), '.css': 'empty' } },
      result => writeRules(result, join(root, pack.rules)),
    ),
  ]
  if (pack.look) {
    const files = pack.assets
      ? { loader: media('file'), publicPath: 'assets', assetNames: `${BUILT}/[name]-[hash]` }
      : { loader: media('dataurl') }
    builds.push(
      bundle('look', { format: 'esm', target: 'es2020', minify: true, metafile: true, ...files }, result =>
        writeLook(result, join(root, pack.look), pack.assets && join(root, pack.assets, BUILT)),
      ),
    )
  }
  return (await Promise.all(builds)).every(Boolean)
}

/** Explains a missing module of Node. esbuild's own advice, to build for Node, does not work here. @type {Plugin} */
const nodeModules = {
  name: 'node-modules',
  setup({ onResolve, resolve }) {
    onResolve(
      { filter: new RegExp(`^(node:.*|${builtinModules.join('|')})$`) },
      async ({ path, kind, resolveDir, importer, pluginData }) => {
        // A `require` may be optional, and a package may replace the module.
        if (
          pluginData ||
          kind !== 'import-statement' ||
          (await resolve(path, { kind, resolveDir, importer, pluginData: true })).errors.length === 0
        )
          return undefined
        return { errors: [{ text: `"${path}" is part of Node, which neither rules nor looks can use` }] }
      },
    )
  },
}

/** Lets ids.js supply the results of `uniqueId`. @type {Plugin} */
const matchIds = {
  name: 'match-ids',
  setup({ onLoad }) {
    onLoad(
      { filter: /node_modules.(lodash|underscore).*(uniqueId|lodash|core|uniqueid.index|underscore[\w-]*)(\.min)?\.[cm]?js$/ },
      ({ path }) => ({
        contents: readFileSync(path.replace(/[.-]min\.js$/, '.js'), 'utf8').replace(
          '++idCounter',
          `(globalThis.${NEXT_ID}?.(idCounter) ?? ++idCounter)`,
        ),
        loader: 'js',
      }),
    )
  },
}

/** The server reloads a file as soon as it changes, so it must never see half of one. @param {string} path @param {string | Uint8Array} contents */
function replace(path, contents) {
  mkdirSync(dirname(path), { recursive: true })
  const draft = join(dirname(path), `.${basename(path)}.tmp`)
  writeFileSync(draft, contents)
  renameSync(draft, path)
}

/** @param {BuildResult} result @param {string} path */
function writeRules({ outputFiles = [] }, path) {
  const module = { exports: /** @type {any} */ ({}) }
  const code = /** @type {OutputFile} */ (outputFiles.find(file => file.path === path)).text
  // Like the server, this has no timers, `process` or `window`.
  runInNewContext(
    code,
    { module, exports: module.exports, console, crypto: globalThis.crypto, performance, structuredClone, TextEncoder, TextDecoder },
    path,
  )
  if (typeof module.exports.default?.start !== 'function') throw new Error('src/rules must have `export default toRules(game)`')
  for (const file of outputFiles) replace(file.path, file.contents)
}

/** @param {BuildResult} result @param {string} path @param {string | undefined} assets */
function writeLook({ outputFiles = [], metafile }, path, assets) {
  if (Object.values(metafile?.outputs ?? {}).some(({ exports }) => exports?.includes('css')))
    throw new Error('src/look must not export `css`: import a .css file instead')
  const [script, sheet] = [path, path.replace(/\.\w+$/, '.css')].map(wanted => outputFiles.find(file => file.path === wanted))
  const code = `${script?.text}const lookStyleSheet=${JSON.stringify(BLANK_PAGE + (sheet?.text ?? ''))};export{lookStyleSheet as css};\n`
  if (Buffer.byteLength(code) > LOOK_BYTES_MAX)
    throw new Error('a look may have 4 MiB: add "assets": "assets" to pack.json, so that pictures, fonts and sounds become files')
  if (assets) {
    rmSync(assets, { recursive: true, force: true })
    mkdirSync(assets, { recursive: true })
    for (const file of outputFiles.filter(it => it !== script && it !== sheet)) replace(join(assets, basename(file.path)), file.contents)
  }
  replace(path, code)
}
