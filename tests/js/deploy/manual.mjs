// The parts of docs/deploy.md that the tests use as they are written.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'

/** @param {string} name */
export const doc = name => readFileSync(new URL(`../../../docs/${name}`, import.meta.url), 'utf8')

/**
 * The text under a heading, up to the next one.
 * @param {string} heading
 */
export function section(heading) {
  const found = doc('deploy.md').split(/^#{2,} /m).find(it => it.startsWith(`${heading}\n`))
  assert.ok(found, `docs/deploy.md has no section "${heading}"`)
  return found
}

/**
 * The fenced blocks under a heading.
 * @param {string} heading
 */
export const blocks = heading => [...section(heading).matchAll(/```\w+\n(.*?) *```/gs)].map(it => it[1])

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
