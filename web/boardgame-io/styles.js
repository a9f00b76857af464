// Compiles Sass and PostCSS, and finds the style sheets that an app loads around its board.

/** @import { BuildOptions, Metafile, Plugin } from 'esbuild' */
/** @import { Project } from './project.js' */

import { existsSync, readdirSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'

import { findPackage, importPackage, readText } from './project.js'

const STYLE = /\.(css|s[ac]ss)$/
const MODULE = /\.module\.\w+$/

/** Its source goes into the look. @param {string} name */
const withoutDashes = name => name.replace(/-+(\w)/g, (_, letter) => letter.toUpperCase())
/** Its source goes into the look. @param {string} name */
const camelCase = name =>
  name.replace(/[-_]*([A-Z]?[a-z]+|[A-Z]+(?![a-z])|\d+)/g, (_, word, at) =>
    at ? word[0].toUpperCase() + word.slice(1).toLowerCase() : word.toLowerCase(),
  )

/** Returns the PostCSS plugins that the project's bundler would use. @param {string[]} dirs The pack, and then the project. @param {string} css @returns {Promise<any[]>} */
async function postcssPluginsOf(dirs, css) {
  const root = dirs[dirs.length - 1]
  const hasConfig = readdirSync(root).some(name => /^(\.postcssrc|postcss\.config\.)/.test(name))
  if (hasConfig)
    return (await (await importPackage('postcss-load-config', dirs, 'PostCSS'))({ cwd: root, env: 'production' }, root)).plugins
  // react-scripts and Vite's plugin run Tailwind without such a file.
  if (/@import\s+["']tailwindcss|@theme\b|@reference\b/.test(css))
    return [(await importPackage('@tailwindcss/postcss', dirs, 'Tailwind 4'))({ base: root })]
  return /@(tailwind|apply)\b/.test(css) && findPackage('tailwindcss', [root])
    ? [await importPackage('tailwindcss', [root], 'Tailwind')]
    : []
}

/**
 * @param {string[]} dirs The pack, and then the project.
 * @param {Project | undefined} project
 * @param {(text: string) => void} warn
 * @returns {Plugin}
 */
export const styles = (dirs, project, warn) => ({
  name: 'styles',
  setup(build) {
    const loadPaths = [...(build.initialOptions.nodePaths ?? []), ...dirs.flatMap(dir => [join(dir, 'src'), dir])]
    /** webpack writes `~` before a package. @param {string} url */
    function findFileUrl(url) {
      const alias = project?.aliases.find(({ find }) => typeof find === 'string' && url.startsWith(`${find}/`))
      if (alias) return pathToFileURL(url.replace(alias.find, alias.replacement))
      const dir = url.startsWith('~') && loadPaths.find(it => existsSync(join(it, url.slice(1).split('/')[0])))
      return dir ? pathToFileURL(join(dir, url.slice(1))) : null
    }

    build.onResolve({ filter: /\.module\.(css|s[ac]ss)$/ }, async ({ path, kind, resolveDir, importer, namespace, pluginData }) => {
      if (!project?.localsConvention || kind !== 'import-statement' || namespace === 'classes' || pluginData?.isNested) return undefined
      const found = await build.resolve(path, { kind, resolveDir, importer, pluginData: { isNested: true } })
      return found.path ? { path: found.path, namespace: 'classes' } : found
    })
    build.onLoad({ filter: /./, namespace: 'classes' }, ({ path }) => ({
      contents: `import classes from ${JSON.stringify(path)}
        const rename = ${/^dashes/.test(String(project?.localsConvention)) ? withoutDashes : camelCase}
        for (const name in classes) exports[name] = exports[rename(name)] = classes[name]`,
      resolveDir: dirname(path),
    }))

    build.onLoad({ filter: STYLE }, async ({ path }) => {
      let [contents, watchFiles] = [readText(path, { fatal: !path.includes('node_modules') }), [path]]
      if (!path.endsWith('.css')) {
        const sass = await importPackage('sass', dirs, 'Sass')
        const { css, loadedUrls } = sass.compile(path, { loadPaths, importers: [{ findFileUrl }], logger: sass.Logger.silent })
        ;[contents, watchFiles] = [css, loadedUrls.map((/** @type {URL} */ url) => fileURLToPath(url))]
      }
      const plugins = path.includes('node_modules') ? [] : await postcssPluginsOf(dirs, contents)
      if (plugins.length > 0) {
        const { css, messages } = await (await importPackage('postcss', dirs, 'PostCSS'))(plugins).process(contents, { from: path })
        contents = css
        watchFiles.push(...messages.flatMap((/** @type {{ file?: string }} */ { file }) => file ?? []))
      }
      return { contents, watchFiles, loader: MODULE.test(path) ? 'local-css' : 'css' }
    })

    build.onResolve({ filter: /^([^#]|$)/ }, async ({ path, kind, resolveDir, importer, pluginData }) => {
      if (pluginData || !['url-token', 'import-rule'].includes(kind)) return undefined
      if (/^(https?:)?\/\//i.test(path)) warn(`${importer} refers to ${path}. A look cannot load from another site: import a copy instead.`)
      if (/^([a-z]+:|\/\/)/i.test(path)) return undefined
      if (path === '') return { path: 'data:,', external: true }
      const inPublic = project?.publicDir ? [join(project.publicDir, path), join(project.root, path)] : []
      for (const place of [path.replace(/^~(?!\/)/, ''), ...inPublic]) {
        const found = await build.resolve(place, { kind, resolveDir, importer, pluginData: { isNested: true } })
        if (found.errors.length === 0) return found
      }
      if (kind === 'import-rule') return undefined
      warn(`${importer} refers to ${path}, which does not exist`)
      return { path, external: true }
    })
  },
})

/**
 * Returns what the app imports only for its effect, in order: every global style sheet, and what its entry sets up, such
 * as translations.
 * @param {typeof import('esbuild')} esbuild
 * @param {Project} project
 * @param {BuildOptions} options
 * @param {(text: string) => void} warn
 */
export async function surroundingsOf(esbuild, { root, entry, sheets }, options, warn) {
  if (!entry) {
    warn('the app has no src/index or src/main, so its global styles and fonts are left out. Import them in src/look.')
    return sheets
  }
  const bare = [...readText(entry).matchAll(/^import\s*["']([^"']+)["']/gm)].map(([, name]) => name)
  /** @type {Set<string>} */
  const setups = new Set()
  /** Follows only the app's own scripts. @type {Plugin} */
  const scan = {
    name: 'scan',
    setup: build =>
      build.onResolve({ filter: /./ }, async ({ path, kind, resolveDir, importer, pluginData }) => {
        if (pluginData || kind === 'entry-point') return undefined
        const found = await build.resolve(path, { kind, resolveDir, importer, pluginData: { isNested: true } })
        if (importer === entry && bare.includes(path) && found.path) setups.add(found.path)
        if (!found.path && STYLE.test(path)) warn(`${importer} imports ${path}, which cannot be found and is left out`)
        const isOwn = /\.[cm]?[jt]sx?$/.test(found.path) && !found.path.includes('node_modules') && !setups.has(found.path)
        return { path: found.path || `missing:${path}`, external: !isOwn || path.includes('?') }
      }),
  }
  const plugins = [scan, ...(options.plugins ?? [])]
  const scanned = {
    ...options,
    entryPoints: [entry],
    absWorkingDir: root,
    outfile: join(dirname(entry), 'scan.js'),
    metafile: true,
    plugins,
  }
  const { inputs } = /** @type {Metafile} */ ((await esbuild.build({ ...scanned, logLevel: 'silent' })).metafile)
  const [found, seen] = [new Set(sheets), new Set()]
  /** @param {string} file */
  function visit(file) {
    if (seen.has(file)) return
    seen.add(file)
    for (const { path, external } of inputs[file]?.imports ?? []) {
      if (!external) visit(path)
      else if (setups.has(path) || (STYLE.test(path) && !MODULE.test(path) && existsSync(path))) found.add(path)
    }
  }
  visit(/** @type {string} */ (Object.keys(inputs).find(file => resolve(root, file) === entry)))
  return [...found]
}
