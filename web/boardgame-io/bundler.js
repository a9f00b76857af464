// The options of esbuild that all builds share.

/** @import { BuildOptions as EsbuildOptions, Plugin } from 'esbuild' */
/** @import { Project } from './project.js' */

import { existsSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'

import { NEXT_ID } from './ids.js'
import { bundlerImports, MEDIA, nodeModules } from './imports.js'
import { BOARD_CALLS } from './output.js'
import { findPackage } from './project.js'

/** The part of the pack's assets that each build replaces. */
export const BUILT = 'built'
export const OWN_DIR = dirname(fileURLToPath(import.meta.url))

/** Returns the files outside packages, and all that relative imports lead to from there. @param {import('esbuild').Metafile['inputs']} inputs */
export function ownFilesOf(inputs) {
  const files = new Set(Object.keys(inputs).filter(file => !file.includes('node_modules')))
  for (const file of files) {
    for (const { original, path } of inputs[file]?.imports ?? []) if (original?.startsWith('.')) files.add(path)
  }
  return [...files]
}

/** The options that have the author's own among them. @param {EsbuildOptions} options */
export const mergedOf = ({ loader, define }) => ({ loader, define })

/** @param {string[]} dirs @param {Project | undefined} project @param {boolean} hasAssets @param {EsbuildOptions} own @returns {EsbuildOptions} */
export function commonOptions(dirs, project, hasAssets, own) {
  /** @param {string} dir @returns {string[]} */
  const above = dir => (dirname(dir) === dir ? [] : [join(dir, 'node_modules'), ...above(dirname(dir))])
  const types = MEDIA.flatMap(type => [type, type.toUpperCase()])
  const tsconfig = project && join(project.root, 'tsconfig.app.json')
  const env = { ...project?.env, NODE_ENV: 'production' }
  return {
    absWorkingDir: dirs[0],
    bundle: true,
    write: false,
    metafile: true,
    platform: 'browser',
    // React has had the new runtime since 16.14.
    jsx: findPackage('react', dirs) && !findPackage('react/jsx-runtime', dirs) ? 'transform' : 'automatic',
    logLevel: project ? 'error' : 'warning',
    // If this package is linked, it does not lie below the project's packages.
    nodePaths: [...dirs.flatMap(above), ...(process.env.NODE_PATH ? [process.env.NODE_PATH] : [])].filter(existsSync),
    ...(tsconfig && existsSync(tsconfig) && { tsconfig }),
    ...(hasAssets && { publicPath: 'assets', assetNames: `${BUILT}/[name]-[hash]` }),
    ...own,
    loader: {
      '.js': 'jsx',
      '.md': 'text',
      ...Object.fromEntries(types.map(type => [`.${type}`, hasAssets ? 'file' : 'dataurl'])),
      ...own.loader,
    },
    define: {
      'process.env': JSON.stringify(env),
      'process.env.NODE_ENV': '"production"',
      'import.meta.env': JSON.stringify({ ...env, MODE: 'production', PROD: true, DEV: false, SSR: false, BASE_URL: '/' }),
      global: 'globalThis',
      ...project?.define,
      ...own.define,
    },
    plugins: [...(own.plugins ?? []), bundlerImports(dirs, project), nodeModules(dirs)],
  }
}

/** @param {EsbuildOptions} common @param {EsbuildOptions} own @param {() => boolean} usesChat */
export function rulesOptions(common, own, usesChat) {
  /** @type {EsbuildOptions} */
  const options = { ...common, entryPoints: ['./src/rules'], format: 'cjs', target: 'es2022', sourcemap: true, ...own, ...mergedOf(common) }
  options.loader = { '.css': 'empty', '.module.css': 'empty', '.scss': 'empty', '.sass': 'empty', ...options.loader }
  // QuickJS spreads a string as if it were empty, and Node.js 20 is slow to add a key to the result of a spread.
  options.supported = { 'object-rest-spread': false, ...options.supported }
  options.inject = [join(OWN_DIR, 'draws.js'), ...(options.inject ?? [])]
  options.plugins = [rulesModules(usesChat), ...(common.plugins ?? [])]
  return options
}

/** The reducer would freeze the module data that a state refers to, and a match's edits of it could not be reverted. */
const THAWED_IMMER = "import produce, { setAutoFreeze } from 'immer'; setAutoFreeze(false); export * from 'immer'; export default produce"

/** Tells the rules about the board, lets ids.js supply the results of `uniqueId`, and stops the reducer from freezing. @param {() => boolean} usesChat @returns {Plugin} */
const rulesModules = usesChat => ({
  name: 'rules-modules',
  setup({ onLoad, onResolve }) {
    onResolve({ filter: /^immer$/, namespace: 'file' }, ({ kind, importer, resolveDir }) =>
      kind === 'import-statement' && importer.includes('boardgame.io')
        ? { path: 'immer', namespace: 'thawed', pluginData: resolveDir }
        : undefined,
    )
    onLoad({ filter: /./, namespace: 'thawed' }, ({ pluginData }) => ({ contents: THAWED_IMMER, resolveDir: pluginData }))
    const facts = `boardCalls = '${BOARD_CALLS}', usesStages = true, listsEvents = true, botsCanMove = true`
    onLoad({ filter: /board\.js$/ }, ({ path }) =>
      dirname(path) === OWN_DIR ? { contents: `export const usesChat = ${usesChat()}, ${facts}` } : undefined,
    )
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
})
