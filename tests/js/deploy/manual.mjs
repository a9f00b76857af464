// The parts of the docs that the tests use as they are written.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'

/** @param {string} name */
export const doc = name => readFileSync(new URL(`../../../docs/${name}`, import.meta.url), 'utf8')

/**
 * The text under a heading, up to the next one.
 * @param {string} heading
 */
export function section(heading, page = 'deploy.md') {
  const found = doc(page).split(/^#{2,} /m).find(it => it.startsWith(`${heading}\n`))
  assert.ok(found, `docs/${page} has no section "${heading}"`)
  return found
}

/**
 * The fenced blocks under a heading.
 * @param {string} heading
 * @param {string} [page]
 */
export const blocks = (heading, page) => [...section(heading, page).matchAll(/```\w+\n(.*?) *```/gs)].map(it => it[1])

/**
 * Replaces a text that must be there.
 * @param {string} text
 * @param {string} from
 * @param {string} to
 */
export function replace(text, from, to) {
  assert.ok(text.includes(from), `"${from}" is no longer in the docs`)
  return text.replace(from, () => to)
}
