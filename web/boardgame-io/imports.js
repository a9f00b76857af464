// The imports that webpack and Vite understand, and esbuild does not.

/** @import { Plugin } from 'esbuild' */
/** @import { Project } from './project.js' */

import { existsSync, readFileSync } from 'node:fs'
import { builtinModules, createRequire } from 'node:module'
import { dirname, extname, join } from 'node:path'
import { fileURLToPath } from 'node:url'

import { afterBabel } from './babel.js'
import { checkExpanded, expandGlobs } from './glob.js'
import { filesIn, findPackage, readText } from './project.js'

export const MEDIA =
  'png apng jpg jpeg gif webp avif svg woff woff2 ttf otf mp3 ogg opus wav m4a mp4 webm aac flac bmp ico cur eot glb'.split(' ')

const IS_MEDIA = new RegExp(`\\.(${MEDIA.join('|')})$`, 'i')
const DEFAULT_OF_MEDIA = new RegExp(`(\\brequire\\([^()]*\\.(?:${MEDIA.join('|')})["'\`]\\s*\\))\\s*\\.default\\b`, 'gi')
const CONTEXT = /\brequire\s*\.\s*context\(\s*["'`]([^"'`]+)["'`]\s*(?:,\s*(true|false)\s*(?:,\s*\/((?:\\.|[^/\n])+)\/(\w*)\s*)?)?,?\s*\)/g
const NAMED_IMPORTS = /^import\s[\w\s,]*\{([\w$\s,]*)\}\s*from\s*["']\./gm

/** Replaces `require.context` by the files that it names. @param {string} source @param {string} dir @param {Project | undefined} project */
function expand(source, dir, project) {
  const loaded = (/** @type {string} */ path) =>
    project?.hasMediaModules && IS_MEDIA.test(path) ? `({ default: require(${JSON.stringify(path)}) })` : `require(${JSON.stringify(path)})`
  return source.replace(DEFAULT_OF_MEDIA, '$1').replace(CONTEXT, (_, base, isDeep = 'true', pattern = '', flags = '') => {
    const keys = filesIn(join(dir, base)).map(file => `./${file}`)
    const wanted = keys.filter(key => (isDeep === 'true' || key.lastIndexOf('/') === 1) && new RegExp(pattern, flags).test(key.normalize()))
    const entries = wanted.map(key => `${JSON.stringify(key.normalize())}: () => ${loaded(join(dir, base, key))}`)
    return `(files => Object.assign(key => files[key](), { keys: () => Object.keys(files) }))({ ${entries.join()} })`
  })
}

/** webpack ignores an unused import, even of a name that is not exported. @param {string} source */
const withoutUnusedImports = source =>
  source.replace(NAMED_IMPORTS, (whole, names) => {
    const words = Array.from(source.match(/[\p{ID_Continue}$]+/gu) ?? [])
    const isUnused = (/** @type {string} */ name) => words.indexOf(name) === words.lastIndexOf(name)
    return whole.replace(
      /\{[^}]*\}/,
      () =>
        `{${names
          .split(',')
          .filter((/** @type {string} */ it) => !isUnused(it.trim()) || /\S\s+\S/.test(it))
          .join()}}`,
    )
  })

/** Returns a module whose `ReactComponent` draws an SVG file. @param {string} path @param {boolean} isDefault */
function svgModule(path, isDefault) {
  const [, tag = '', content = ''] = /<svg\b([^>]*?)(?:\/>|>([\s\S]*)<\/svg>)/.exec(readText(path)) ?? []
  const attributes = [...tag.matchAll(/([\w-]+)\s*=\s*(["'])(.*?)\2/gs)].map(([, name, , value]) => [
    name === 'class' ? 'className' : name,
    value,
  ])
  const { style, ...props } = { ...Object.fromEntries(attributes), dangerouslySetInnerHTML: { __html: content } }
  return `import { createElement, forwardRef } from 'react'
    export const ReactComponent = forwardRef(({ children, ...props }, ref) => createElement('svg', { ...${JSON.stringify(props)}, ...props, ref }))
    ${isDefault ? 'export default ReactComponent' : `export { default } from ${JSON.stringify(path)}`}`
}

/** @param {string[]} dirs @param {Project | undefined} project @returns {Plugin} */
export const bundlerImports = (dirs, project) => ({
  name: 'bundler-imports',
  setup(build) {
    build.onResolve({ filter: /^next\/((legacy|future)\/)?image(\.js)?$/ }, () => ({
      path: fileURLToPath(new URL('next-image.js', import.meta.url)),
    }))
    build.onResolve({ filter: /./ }, async ({ path, kind, resolveDir, importer, namespace, pluginData }) => {
      if (pluginData?.isAliased || (namespace !== 'file' && namespace !== '')) return undefined
      const matches = (/** @type {string | RegExp} */ find) =>
        typeof find === 'string' ? `${path}/`.startsWith(`${find}/`) : find.test(path)
      const alias = project?.aliases.find(({ find }) => matches(find))
      // Vite takes a leading slash for the project's root, or for its public directory.
      const rooted =
        project &&
        /^\/[^/]/.test(path) &&
        !existsSync(path) &&
        [project.root, project.publicDir ?? ''].map(dir => join(dir, path)).find(existsSync)
      const target = alias
        ? path.replace(alias.find, alias.replacement)
        : rooted || path.replace(/^(styled-components|@emotion\/\w+)\/macro$/, '$1')
      const isDefault = path.endsWith('.svg?react')
      const isComponent =
        isDefault ||
        (path.endsWith('.svg') &&
          kind === 'import-statement' &&
          existsSync(importer) &&
          readText(importer, { fatal: false }).includes('ReactComponent'))
      if (target === path && !isComponent) return undefined
      const found = await build.resolve(target.replace(/\?react$/, ''), { kind, resolveDir, importer, pluginData: { isAliased: true } })
      return isComponent && found.path ? { path: found.path, namespace: isDefault ? 'svg-default' : 'svg-named' } : found
    })
    for (const namespace of ['svg-default', 'svg-named']) {
      build.onLoad({ filter: /./, namespace }, ({ path }) => ({
        contents: svgModule(path, namespace === 'svg-default'),
        resolveDir: dirname(path),
      }))
    }
    build.onLoad({ filter: /./, namespace: 'file' }, async ({ path, suffix }) => {
      if (suffix === '?raw') return { contents: readFileSync(path), loader: 'text' }
      if (suffix === '?url') return { contents: readFileSync(path), loader: build.initialOptions.loader?.['.png'] }
      const type = /^\.([jt]sx?)$/.exec(extname(path))?.[1]
      if (!type || path.includes('node_modules')) return undefined
      const source = readText(path)
      const expanded = expand(type.startsWith('j') ? withoutUnusedImports(source) : source, dirname(path), project)
      const site = { root: project?.root ?? dirs[0], aliases: project?.aliases ?? [] }
      const contents = await afterBabel(expandGlobs(expanded, path, site), path, dirs)
      await checkExpanded(contents, path, build.esbuild)
      return contents === source ? undefined : { contents, loader: type === 'js' ? 'jsx' : /** @type {'ts'} */ (type) }
    })
  },
})

/** Finds a replacement for a module of Node, or explains why there is none. @param {string[]} dirs @returns {Plugin} */
export const nodeModules = dirs => ({
  name: 'node-modules',
  setup({ onResolve, resolve }) {
    // webpack 4 takes its replacements from this package.
    const list = findPackage('node-libs-browser', dirs)
    onResolve(
      { filter: new RegExp(`^(node:.*|${builtinModules.join('|')})$`) },
      async ({ path, kind, resolveDir, importer, pluginData }) => {
        if (pluginData || (await resolve(path, { kind, resolveDir, importer, pluginData: { isNested: true } })).errors.length === 0)
          return undefined
        // A package often requires a module only when it runs in Node.
        if (kind === 'require-call' && path === 'crypto') return { path, external: true }
        const replacement = list && createRequire(list)(list)[path]
        if (replacement) return { path: replacement }
        // esbuild's own advice, to build for Node, does not work here.
        return kind === 'require-call'
          ? { path, external: true }
          : { errors: [{ text: `"${path}" is part of Node, which neither rules nor looks can use` }] }
      },
    )
  },
})

/** A look is a module, and so runs in strict mode. webpack leaves an old package outside it. @type {Plugin} */
export const nonStrictPackages = {
  name: 'non-strict-packages',
  setup: ({ onLoad }) =>
    onLoad({ filter: /node_modules.*\.c?js$/, namespace: 'file' }, ({ path }) => {
      const source = readFileSync(path, 'utf8')
      if (!source.includes('arguments.callee') || /^(import|export)\b|\bprocess\b|\brequire\(/m.test(source)) return undefined
      return { contents: `Function('module', 'exports', 'global', ${JSON.stringify(source)}).call(exports, module, exports, globalThis)` }
    }),
}

/** Returns a module with the names that a board may use without importing them. @param {string[]} dirs */
export function globalsOf(dirs) {
  const list = findPackage('node-libs-browser', dirs)
  const { process, buffer } = list ? createRequire(list)(list) : { process: undefined, buffer: undefined }
  return [
    // An old project's JSX needs it, in `src/look` too.
    findPackage('react', dirs) ? "export * as React from 'react'" : '',
    // webpack 4 supplies these.
    process ? `export { default as process } from ${JSON.stringify(process)}` : '',
    buffer ? `export { Buffer } from ${JSON.stringify(buffer)}` : '',
  ].join('\n')
}
