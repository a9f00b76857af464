// Checks what esbuild has made, and writes it to the pack.

/** @import { BuildResult, OutputFile } from 'esbuild' */
/** @import { Inspected } from './advice.js' */

import { cpSync, existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, extname, join, resolve } from 'node:path'
import { runInNewContext } from 'node:vm'

import { MEDIA } from './imports.js'

const LOOK_BYTES_MAX = 4 << 20
const START_MS_MAX = 2_000
/** Valid JSON that stands for the board's calls until the rules are written. */
export const BOARD_CALLS = '{"$boardCalls":[]}'
/** The types of assets that the server serves. */
export const SERVED = `${MEDIA.join(' ')} ktx ktx2 basis dds hdr fnt oga weba mid midi m4v mov ogv vtt json xml txt
  csv tsv md yaml yml css plist glsl vert frag wgsl atlas tmx tmj tsj ldtk gltf obj mtl skel riv lottie bin dat wasm`.split(/\s+/)

/** Whether a public file becomes an asset. @param {string} file */
export const isServed = file => SERVED.includes(extname(file).slice(1).toLowerCase()) && !['robots.txt', 'manifest.json'].includes(file)

/** The server reloads a file as soon as it changes, so it must never see half of one. @param {string} path @param {string | Uint8Array} contents */
export function replace(path, contents) {
  mkdirSync(dirname(path), { recursive: true })
  const draft = join(dirname(path), `.${basename(path)}.tmp`)
  writeFileSync(draft, contents)
  renameSync(draft, path)
}

/** Encodes a number for a source map, once it has been doubled. @param {number} n @returns {string} */
const vlq = n =>
  'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/'[n < 32 ? n : 32 + (n % 32)] + (n < 32 ? '' : vlq(n >> 5))

/**
 * Returns a module that throws an error of the build. Its source map leads to the error's place.
 * @param {string} message
 * @param {import('esbuild').Location | null | undefined} location
 * @param {string} root
 */
export function failingModule(message, location, root) {
  const path = location && resolve(root, location.file)
  const map = { version: 3, sources: /** @type {string[]} */ ([]), names: [], mappings: '' }
  if (location && path && existsSync(path)) {
    const mappings = `AA${vlq(2 * (location.line - 1))}${vlq(2 * location.column)}`
    Object.assign(map, { sources: [location.file], sourcesContent: [readFileSync(path, 'utf8')], mappings })
  }
  const url = `data:application/json;base64,${Buffer.from(JSON.stringify(map)).toString('base64')}`
  return `throw new Error(${JSON.stringify(message)})\nexport default null\n//# sourceMappingURL=${url}\n`
}

/** Loads the rules, and returns what `toRules` was given. @param {BuildResult} result @param {string} path @param {object} [more] Further globals. */
export function inspectRules({ outputFiles = [] }, path, more) {
  const module = { exports: /** @type {any} */ ({}) }
  /** @type {Inspected | undefined} */
  let inspected
  const serverv2Inspect = (/** @type {Inspected} */ it) => void (inspected = it)
  // What a game prints is of no use here.
  const quiet = { ...console, log() {}, info() {}, debug() {}, warn() {} }
  // Like the server, this has no timers, `process` or `window`.
  const globals = { console: quiet, crypto: globalThis.crypto, performance, structuredClone, TextEncoder, TextDecoder, serverv2Inspect }
  const { text } = /** @type {OutputFile} */ (outputFiles.find(file => file.path === path))
  try {
    runInNewContext(text, { module, exports: module.exports, ...globals, ...more }, path)
  } catch (error) {
    const [, name] = /^ReferenceError: (\w+) is not defined$/.exec(String(error)) ?? []
    if (!name) throw error
    throw new Error(`${name} is not defined. Rules have no browser: set globalThis.${name} in a file that src/rules imports first.`)
  }
  if (typeof module.exports.default?.start !== 'function') throw new Error('src/rules must have `export default toRules(game)`')
  return inspected
}

/** Whether the game starts. With too many players, its setup may never return. @param {BuildResult} result @param {string} path @param {number} count */
export function startsWith(result, path, count) {
  // A setup may use up a variable of its module, such as a deck.
  const globals = { rules: inspectRules(result, path)?.rules, players: Array(count).fill({}) }
  try {
    return Boolean(runInNewContext('rules.start(players, () => {}, { settings: {} })', globals, { timeout: START_MS_MAX }))
  } catch {
    return false
  }
}

/**
 * Makes esbuild's helpers for object spread call `Object.assign`, which is much faster. It would give other results with
 * the key `__proto__`, and with a getter or setter in an object literal. No line moves, so the source map still fits.
 * @param {typeof import('esbuild')} esbuild
 * @param {string} code
 */
async function withFastSpread(esbuild, code) {
  try {
    if (/\b[gs]et .*\{$/m.test(code)) await esbuild.transform(code, { supported: { 'object-accessors': false }, logLevel: 'silent' })
  } catch {
    return code
  }
  const fast = '(to, from) => from && Object.hasOwn(from, "__proto__") ? $1Exactly(to, from) : Object.assign(to, from)'
  return code.replace(/^var (__spreadValues|__spreadProps) =/gm, `var $1 = ${fast}, $1Exactly =`)
}

/**
 * Writes the rules, and the pictures that they name.
 * @param {typeof import('esbuild')} esbuild
 * @param {BuildResult} result
 * @param {string} path
 * @param {string | undefined} assets
 * @param {Record<string, boolean>} facts
 * @param {import('./calls.js').Calls} calls
 */
export async function writeRules(esbuild, { outputFiles = [] }, path, assets, facts, calls) {
  for (const file of outputFiles) {
    if (file.path === path) {
      // The values in board.js are known only once the sources have been bundled.
      const code = file.text
        .replace(/var (usesStages|listsEvents|botsCanMove) = true/g, (_, name) => `var ${name} = ${facts[name]}`)
        .replaceAll(`'${BOARD_CALLS}'`, () => JSON.stringify(JSON.stringify(calls)))
      replace(path, await withFastSpread(esbuild, code))
    } else replace(assets && !file.path.startsWith(path) ? join(assets, basename(file.path)) : file.path, file.contents)
  }
}

/**
 * @param {BuildResult} result
 * @param {string} path
 * @param {string | undefined} assets
 * @param {string} page The styles that come before the board's own.
 */
export function writeLook({ outputFiles = [], metafile }, path, assets, page) {
  if (Object.values(metafile?.outputs ?? {}).some(({ exports }) => exports?.includes('css')))
    throw new Error('src/look must not export `css`: import a .css file instead')
  const paths = [path, path.replace(/\.\w+$/, '.css'), `${path}.map`]
  const [script, sheet, map] = paths.map(wanted => outputFiles.find(file => file.path === wanted))
  const code = `${script?.text}const lookStyleSheet=${JSON.stringify(page + (sheet?.text ?? ''))};export{lookStyleSheet as css};\n`
  if (Buffer.byteLength(code) > LOOK_BYTES_MAX) {
    const advice = assets ? 'import fewer packages' : 'add "assets": "assets" to pack.json, so that pictures, fonts and sounds become files'
    throw new Error(`a look may have 4 MiB: ${advice}`)
  }
  if (assets) {
    const others = outputFiles.filter(it => it !== script && it !== sheet && !it.path.endsWith('.map'))
    for (const file of others) replace(join(assets, basename(file.path)), file.contents)
  }
  if (map) replace(map.path, map.contents)
  replace(path, code)
}

/** Empties the built assets, and copies the public files into them. @param {string} assets @param {Map<string, string>} files Their paths, by URL. */
export function resetAssets(assets, files) {
  rmSync(assets, { recursive: true, force: true })
  mkdirSync(assets, { recursive: true })
  for (const [url, path] of files) cpSync(path, join(assets, 'public', url), { dereference: true })
}
