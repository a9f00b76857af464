// Replaces Vite's `import.meta.glob` by the files that it names.

/** @import { Project } from './project.js' */

import { dirname, join, posix, relative, sep } from 'node:path'
import { runInNewContext } from 'node:vm'

import { filesIn } from './project.js'

const START = /\bimport\s*\.meta\s*\.glob(Eager)?\s*[<(]/g
const CALL =
  /\bimport\s*\.meta\s*\.glob(Eager)?\s*(?:<[^;]*?>)?\(((?:"[^"\n]*"|'[^'\n]*'|`[^`]*`|\/\/.*\n|\/\*[^*]*\*+(?:[^*/][^*]*\*+)*\/|[^()"'`/])*)\)/g
const COMMENT_OR_TEXT = /"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'|`(?:(?!import\.meta)[^`\n])*`|\/\/.*|\/\*[\s\S]*?\*\//g
const SCRIPT = /\.([cm]?[jt]sx?|svg\?react)$/
const OPTIONS = ['eager', 'import', 'query', 'as']
/** Gives a file that is no script the exports that it has in Vite. */
const AS_MODULE = "(it => ({ ...(typeof it === 'object' && !Array.isArray(it) && it), default: it }))"

/** @typedef {{ root: string, aliases: Project['aliases'] }} Site */

/** Returns a pattern that begins at the importing file, or with a slash at the root. @param {string} glob @param {Site} site */
function anchored(glob, { root, aliases }) {
  if (/^\.{0,2}\//.test(glob)) return glob
  if (glob.startsWith('**')) return `/${glob}`
  const alias = aliases.find(({ find }) => (typeof find === 'string' ? glob.startsWith(`${find}/`) : find.test(glob)))
  if (!alias) throw new Error(`${glob} must begin with ./, ../, / or an alias of vite.config`)
  const path = glob.replace(alias.find, alias.replacement)
  return path.startsWith(root) ? `/${relative(root, path).replaceAll(sep, '/')}` : path
}

/** Returns the paths of the files that match, by their keys. @param {string} glob @param {string} dir @param {Site} site @returns {[string, string][]} */
function matches(glob, dir, site) {
  const pattern = anchored(glob, site).normalize()
  const base = posix.dirname(pattern.replace(/[*?[{(].*/, 'x')).replace(/\/?$/, '/')
  const from = join(pattern.startsWith('/') ? site.root : dir, base)
  // Vite takes `(a|b)` for `@(a|b)`.
  const rest = pattern.slice(base.length).replace(/(?<![@*?+!])\(/g, '@(')
  return filesIn(from).flatMap(file => (posix.matchesGlob(file.normalize(), rest) ? [[base + file.normalize(), join(from, file)]] : []))
}

/** Returns the code of a call's result. @param {string} literals Its arguments. @param {boolean} isEager @param {string} file @param {Site} site */
function resultOf(literals, isEager, file, site) {
  const [patterns, options = {}] = runInNewContext(`[${literals}\n]`)
  const query = (options.query ?? options.as ?? '').replace(/^\??(?=.)/, '?')
  const unknown = Object.keys(options).find(key => !OPTIONS.includes(key)) ?? (['', '?raw', '?url', '?react'].includes(query) ? '' : query)
  if (unknown) throw new Error(`\`${unknown}\` is not supported`)
  /** @type {string[]} */
  const globs = [patterns].flat()
  const found = (/** @type {string[]} */ some) => some.flatMap(glob => matches(glob, dirname(file), site))
  const excluded = new Set([file, ...found(globs.filter(it => it.startsWith('!')).map(it => it.slice(1))).map(([, path]) => path)])
  const name = options.import ?? (options.as && 'default')
  const entries = [...new Map(found(globs.filter(it => !it.startsWith('!'))))].flatMap(([key, path]) => {
    const module = `${SCRIPT.test(path + query) ? '' : AS_MODULE}(require(${JSON.stringify(path + query)}))`
    const value = name && name !== '*' ? `${module}[${JSON.stringify(name)}]` : module
    return excluded.has(path) ? [] : `${JSON.stringify(key)}: ${isEager || options.eager ? '' : 'async () => '}${value}`
  })
  return `({ ${entries.join()} })`
}

/** Throws if a call cannot be replaced. No line moves. @param {string} source @param {string} file @param {Site} site */
export function expandGlobs(source, file, site) {
  if (source.search(START) < 0) return source
  const code = source.replace(COMMENT_OR_TEXT, text => ' '.repeat(text.length))
  const calls = new Map(Array.from(source.matchAll(CALL), call => [call.index, call]))
  let [expanded, end] = ['', 0]
  for (const { index } of code.matchAll(START)) {
    try {
      const [call, eager, literals] = calls.get(index) ?? []
      if (!call) throw new Error('its arguments must be literals')
      expanded += source.slice(end, index) + resultOf(literals, Boolean(eager), file, site) + call.replace(/[^\n]/g, '')
      end = index + call.length
    } catch (error) {
      const { name, message } = /** @type {Error} */ (error)
      const line = source.slice(0, index).split('\n').length
      throw new Error(`${file}:${line}: cannot read import.meta.glob: ${name === 'Error' ? message : 'its arguments must be literals'}`)
    }
  }
  return expanded + source.slice(end)
}

/**
 * Throws if a call is left, as when text before it looks like the start of a comment.
 * @param {string} expanded
 * @param {string} file
 * @param {Pick<typeof import('esbuild'), 'transform'>} esbuild
 */
export async function checkExpanded(expanded, file, esbuild) {
  if (expanded.search(START) < 0) return
  const define = { 'import.meta.glob': '__unreadGlob', 'import.meta.globEager': '__unreadGlob' }
  const { code } = await esbuild.transform(expanded, { loader: file.endsWith('.ts') ? 'ts' : 'tsx', define, sourcefile: file })
  if (code.includes('__unreadGlob(')) throw new Error(`${file}: cannot read import.meta.glob: move it to the top of the file`)
}
