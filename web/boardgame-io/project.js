// Reads what an app's own bundler would: its index.html, public directory, environment and aliases.

import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { createRequire } from 'node:module'
import { basename, dirname, extname, join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'

import { publicVariables } from './env.js'

/**
 * @typedef {object} Project
 * @property {string} root The directory of its package.json.
 * @property {string} html
 * @property {string | undefined} entry The app's first script.
 * @property {string[]} sheets The style sheets that the page links.
 * @property {string | undefined} publicDir
 * @property {Record<string, unknown>} env
 * @property {Record<string, string>} define
 * @property {{ find: string | RegExp, replacement: string }[]} aliases
 * @property {unknown} localsConvention How Vite renames the classes of CSS modules.
 * @property {boolean} hasMediaModules Whether `require` of a picture returns `{ default }`, as with react-scripts 4.
 */

const ENV_FILES = ['.env', '.env.production', '.env.local', '.env.production.local']
/** Besides hidden files. The last three are left by Windows and macOS. */
const IGNORED = ['node_modules', 'Thumbs.db', 'desktop.ini', '__MACOSX']
const LFS_POINTER = 'version https://git-lfs.github.com/spec/'
const LFS_POINTER_BYTES_MAX = 1024
const REMOTE = /^(https?:)?\/\//i
const ENTRIES = ['index', 'main'].flatMap(name => ['tsx', 'jsx', 'ts', 'js'].map(type => `src/${name}.${type}`))

/** `TextDecoder` removes a byte order mark, but does not switch to the encoding that it names. @type {Record<string, string>} */
const MARKS = { fffe: 'utf-16le', feff: 'utf-16be' }

/**
 * Reads UTF-8, or UTF-16 with a byte order mark.
 * @param {string} path
 * @param {{ fatal?: boolean }} [options] `fatal: false` is for searching a file that need not be text.
 */
export function readText(path, { fatal = true } = {}) {
  const bytes = readFileSync(path)
  try {
    const text = new TextDecoder(MARKS[bytes.toString('hex', 0, 2)], { fatal }).decode(bytes)
    // ASCII in a wider encoding is valid here, but has a NUL beside each character.
    if (!fatal || !text.slice(0, 2).includes('\0')) return text
  } catch {}
  throw new Error(`${path} is not valid text: save the file as UTF-8`)
}

/** Returns the files below a directory, as relative paths with slashes. @param {string} dir @returns {string[]} */
export const filesIn = dir =>
  (existsSync(dir) ? readdirSync(dir, { withFileTypes: true }) : [])
    .filter(({ name }) => !name.startsWith('.') && !IGNORED.includes(name))
    .flatMap(entry => (entry.isDirectory() ? filesIn(join(dir, entry.name)).map(file => `${entry.name}/${file}`) : [entry.name]))
    .sort()

/** Throws if one of these files is what a clone without Git LFS has in its place. @param {string[]} paths */
export function checkFetched(paths) {
  const isShort = (/** @type {string} */ path) => (statSync(path, { throwIfNoEntry: false })?.size ?? Infinity) < LFS_POINTER_BYTES_MAX
  const path = paths.find(it => isShort(it) && readFileSync(it, 'utf8').startsWith(LFS_POINTER))
  if (path) throw new Error(`${path} is only a placeholder of Git LFS: run \`git lfs pull\``)
}

/** Returns the file of a package that one of these directories can import. @param {string} name @param {string[]} dirs */
export function findPackage(name, dirs) {
  for (const dir of dirs) {
    try {
      return createRequire(join(dir, 'package.json')).resolve(name)
    } catch {}
  }
  return undefined
}

/**
 * @param {string} name
 * @param {string[]} dirs
 * @param {string} purpose Completes "… needs it".
 * @param {string} spec What to install if it is missing.
 * @returns {Promise<any>}
 */
export async function importPackage(name, dirs, purpose, spec = name) {
  const path = findPackage(name, dirs)
  if (!path) throw new Error(`${purpose} needs the package ${name}: run \`npm install --save-dev ${spec}\` in ${dirs[0]}`)
  const module = await import(pathToFileURL(path).href)
  return module.default ?? module
}

/** @param {string} root @param {(text: string) => void} warn @returns {Promise<any>} */
async function viteConfigOf(root, warn) {
  const configFile = ['js', 'mjs', 'ts', 'mts', 'cjs'].map(type => join(root, `vite.config.${type}`)).find(existsSync)
  if (!configFile) return undefined
  try {
    const vite = await importPackage('vite', [root], basename(configFile))
    return await vite.resolveConfig({ configFile, logLevel: 'silent' }, 'build', 'production')
  } catch (error) {
    warn(`${basename(configFile)} is ignored: ${String(/** @type {Error} */ (error).message).split('\n')[0]}`)
    return undefined
  }
}

/** Returns an attribute of each such tag. @param {string} html @param {RegExp} tags @param {string} name */
const attributesOf = (html, tags, name) =>
  (html.match(tags) ?? []).flatMap(
    tag => new RegExp(`\\s${name}\\s*=\\s*(?:"([^"]*)"|'([^']*)'|([^\\s>]+))`, 'i').exec(tag)?.slice(1).join('') ?? [],
  )

/** @param {string} root @param {(text: string) => void} warn @returns {Promise<Project>} */
export async function readProject(root, warn) {
  if (!existsSync(join(root, 'package.json'))) throw new Error(`${root} has no package.json: correct \`project\` in build.mjs`)
  if (!findPackage('boardgame.io/core', [root])) throw new Error(`boardgame.io is not installed: install the project's packages in ${root}`)
  const vite = await viteConfigOf(root, warn)
  const localsConvention = vite?.css?.modules?.localsConvention
  if (typeof localsConvention === 'function') warn('css.modules.localsConvention is a function, and is taken to be camelCase.')
  const stored = ENV_FILES.map(name => join(root, name)).filter(existsSync)
  const { name, version, dependencies, devDependencies } = JSON.parse(readText(join(root, 'package.json')))
  const dotenv = stored[0] && (await importPackage('dotenv', [dirname(fileURLToPath(import.meta.url)), root], basename(stored[0])))
  const variables = Object.assign({}, ...stored.map(path => dotenv.parse(readText(path))))
  const given = { ...process.env, npm_package_name: name, npm_package_version: version, PUBLIC_URL: '' }
  /** @type {Project['env']} */
  const env = { ...vite?.env, ...publicVariables(variables, given, warn), PUBLIC_URL: '' }

  const publicDir = [vite?.publicDir || join(root, 'public'), join(root, 'static'), join(root, 'src/public')].find(existsSync)
  const file = [vite?.root ?? root, join(root, 'public'), join(root, 'src')].map(dir => join(dir, 'index.html')).find(existsSync)
  let html = (file ? readText(file) : '')
    .replace(/<!--[\s\S]*?-->/g, '')
    .replace(/%([A-Z_]+)%/g, (whole, name) => String(env[name] ?? whole))
  const local = (/** @type {string} */ url) => {
    const paths = REMOTE.test(url) ? [] : [file && dirname(file), publicDir].flatMap(dir => (dir ? join(dir, url.split('?')[0]) : []))
    return paths.find(existsSync) ?? []
  }
  const links = attributesOf(html, /<link\b[^>]*\brel\s*=\s*["']?stylesheet[^>]*>/gi, 'href')
  const scripts = attributesOf(html, /<script\b[^>]*>/gi, 'src')
  const [entry] = [
    ...scripts.flatMap(local).filter(path => !publicDir || !path.startsWith(publicDir)),
    ...ENTRIES.map(it => join(root, it)).filter(existsSync),
  ]
  const missing = [...links.filter(url => local(url).length === 0), ...scripts.filter(url => local(url) !== entry)]
  for (const url of attributesOf(html, /<img\b[^>]*>/gi, 'src').filter(it => REMOTE.test(it))) {
    // A page often links to its own repository.
    const copy = [root, publicDir ?? root].map(dir => join(dir, basename(url))).find(path => extname(path) !== '' && existsSync(path))
    if (copy)
      html = html.replaceAll(url, `data:image/${extname(copy).slice(1).replace('svg', 'svg+xml')};base64,${readFileSync(copy, 'base64')}`)
    else missing.push(url)
  }
  missing.push(...(html.match(/(?<=(?:url\(|@import)\s*["']?)https?:[^"')\s]+/g) ?? []))
  if (missing.length > 0)
    warn(`a look cannot load these parts of index.html. If the board needs one, import a copy in src/look: ${missing.join(' ')}`)

  const define = Object.entries(vite?.define ?? {}).map(([name, value]) => [
    name,
    typeof value === 'string' ? value : JSON.stringify(value),
  ])
  return {
    ...{ root, html, entry, publicDir, env, localsConvention },
    sheets: links.flatMap(local),
    define: Object.fromEntries(define.filter(([, value]) => value !== undefined)),
    aliases: vite?.resolve.alias ?? [],
    hasMediaModules: /^\D*4\./.test({ ...dependencies, ...devDependencies }['react-scripts'] ?? ''),
  }
}
