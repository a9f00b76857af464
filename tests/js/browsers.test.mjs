// The player's page and the npm client use only what the browsers in docs/play.md support, according to MDN's data.
// The check goes by name, so it misses a member that an older interface also has.

import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { test } from 'node:test'

import { transformSync } from 'esbuild'

const { api, css, javascript } = createRequire(import.meta.url)('@mdn/browser-compat-data')
/** @param {string} path */
const read = path => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8')

const [, chrome, firefox, safari] = /Chrome and Edge (\d+), Firefox (\d+) and Safari ([\d.]*\d)/.exec(read('docs/play.md'))
const OLDEST = { chrome, firefox, safari, safari_ios: safari }
const FILES = ['', 'client/', 'game/', 'look/', 'play/'].flatMap(dir => readdirSync(new URL(`../../web/${dir}`, import.meta.url)).map(file => `web/${dir}${file}`))
/** Features whose absence does no harm. */
const OPTIONAL = ['focus-visible', 'text-wrap', 'balance', 'overscroll-behavior', 'contain', 'autocapitalize', 'color-scheme']
/** The page asks whether these exist. */
const DETECTED = ['Notification', 'Notification.permission', 'Notification.requestPermission', 'requestPermission']
/** Our own methods, which happen to be named like a newer feature. */
const OWN = ['changed', 'draw', 'subscribe', 'take', 'turn']

/** @param {any} feature @param {boolean} [isToday] Whether to ask about the newest versions instead. */
function isSupported({ __compat: { support } }, isToday = false) {
  return Object.entries(OLDEST).every(([browser, version]) =>
    [support[browser]].flat().some(({ version_added: since, prefix, alternative_name, flags }) => {
      return since && !prefix && !alternative_name && !flags && (isToday || Number(since.replace('≤', '')) <= Number(version))
    }),
  )
}

/** Returns the names of a tree's features, to this depth. @param {any} tree @param {number} depth @returns {[string, any][]} */
function features(tree, depth) {
  const children = Object.entries(tree).filter(([name]) => name !== '__compat')
  return children.flatMap(([name, child]) => [...(child.__compat ? [[name, child]] : []), ...(depth > 1 ? features(child, depth - 1) : [])])
}

/** Returns the names that work in today's browsers, but not in the oldest. @param {[string, any][]} named */
function tooNew(named) {
  const supported = new Set(named.filter(([, feature]) => isSupported(feature)).map(([name]) => name))
  const today = named.filter(([, feature]) => isSupported(feature, true)).map(([name]) => name)
  return new Set(today.filter(name => !supported.has(name) && ![...OPTIONAL, ...DETECTED, ...OWN].includes(name)))
}

const classes = { ...api, ...javascript.builtins, ...javascript.builtins.Intl }
const members = features(classes, 1).flatMap(([owner, tree]) =>
  features(tree, 1).flatMap(([name, feature]) => [name, `${owner}.${name}`].map(it => [it.replace(/_static$/, ''), feature])),
)
const SCRIPT_CHECKS = [
  [/(?<!\.\.)\.(\w+)\(/g, tooNew(members)],
  [/(?<!["'])\b(aria[A-Z]\w+)/g, tooNew(members)],
  [/\b([A-Z]\w+\.\w+)/g, tooNew(members)],
  [/(?<![.#\w])(\w+)\b(?=[(.)])/g, tooNew([...features(classes, 1), ...features(api.Window, 1)])],
]
const STYLE_CHECKS = [
  [/[{;]\s*([a-z][\w-]*):/g, tooNew(features(css.properties, 1))],
  [/: ([a-z-]+)[;}]/g, tooNew(features(css.properties, 2))],
  [/(?<![:\w-])([\w-]+)\(/g, tooNew(features(css.types, 3))],
  [/:([a-z-]+)/g, tooNew(features(css.selectors, 1))],
  [/@([a-z-]+)/g, tooNew(features(css['at-rules'], 1))],
]

/** Returns what a file uses that is too new. @param {string} source @param {'js' | 'css'} loader */
function problems(source, loader) {
  const { code } = transformSync(source, { loader })
  const lowered = transformSync(source, { loader, target: [`chrome${chrome}`, `firefox${firefox}`, `safari${safari}`] }).code
  const checks = loader === 'js' ? SCRIPT_CHECKS : STYLE_CHECKS
  const names = checks.flatMap(([pattern, names]) => [...code.matchAll(pattern)].map(([, name]) => name).filter(name => names.has(name)))
  return [...new Set(names), ...(loader === 'js' && lowered !== code ? ['syntax'] : [])]
}

test('the check finds members, globals, syntax, functions and selectors', () => {
  assert.deepEqual(problems('list.findLast(f); AbortSignal.timeout(1); structuredClone(/a/v)', 'js'), ['findLast', 'AbortSignal.timeout', 'structuredClone', 'syntax'])
  assert.deepEqual(problems('p:has(b) { color: light-dark(red, blue); grid-template-rows: subgrid }', 'css'), ['subgrid', 'light-dark', 'has'])
})

test('the page and the client use nothing that a supported browser lacks', () => {
  const found = FILES.flatMap(path => {
    const loader = /\.(js|css)$/.exec(path)?.[1]
    return loader ? problems(read(path), loader).map(name => `${path}: ${name}`) : []
  })
  assert.deepEqual(found, [])
})
