// Runs the project's Babel on the files that cannot work without it: those with styled-jsx or a macro.

import { basename } from 'node:path'

import { findPackage, importPackage } from './project.js'

/** The macros of styled-components and Emotion only add names for debugging, so imports.js leaves them out. */
const PLUGINS = [
  { name: 'styled-jsx/babel', use: /<style\s+(global\s+)?jsx\b|\bfrom\s*["']styled-jsx\/css["']/ },
  { name: 'babel-plugin-macros', use: /\bfrom\s*["'](?!styled-components|@emotion)[^"']*[./]macro["']/ },
]

/**
 * Returns a file's source after Babel, or unchanged if it needs none. Types and JSX may remain in it.
 * @param {string} source
 * @param {string} filename
 * @param {string[]} dirs The pack, and then the project.
 * @returns {Promise<string>}
 */
export async function afterBabel(source, filename, dirs) {
  const needed = PLUGINS.filter(({ use }) => use.test(source))
  if (needed.length === 0) return source
  // styled-jsx refuses Babel 8.
  const babel = await importPackage('@babel/core', [...dirs].reverse(), basename(filename), '@babel/core@7')
  const options = { filename, cwd: dirs.at(-1), envName: 'production', caller: { name: 'serverv2', supportsStaticESM: true } }
  const { config, babelrc } = await babel.loadPartialConfigAsync(options)
  if (config || babelrc) return (await babel.transformAsync(source, options)).code

  const plugins = needed.map(({ name }) => {
    const path = findPackage(name, dirs)
    if (!path) throw new Error(`${basename(filename)} needs ${name}, which is not installed`)
    return path
  })
  const syntax = [...(filename.endsWith('.ts') ? [] : ['jsx']), ...(/\.tsx?$/.test(filename) ? ['typescript'] : [])]
  return (await babel.transformAsync(source, { ...options, plugins, parserOpts: { plugins: syntax } })).code
}
