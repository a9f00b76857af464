// The text files of an existing project, as the adapter's build reads them.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { readProject } from '../../../web/boardgame-io/project.js'
import { writeFiles } from '../server.mjs'
import { link, pathOf } from './boardgame-io/projects.mjs'

/** @param {string | Buffer} contents Those of `.env`. */
async function variablesOf(contents) {
  const root = link(writeFiles({ 'package.json': '{}', '.env': contents }), { dotenv: pathOf('tests/js/node_modules/dotenv') })
  return (await readProject(root, assert.fail)).env
}

test('a variable in .env is read after an indented comment or a line of spaces, and in UTF-16', async () => {
  const text = 'VITE_A=1\n  # a comment\nVITE_B=é\n  \nVITE_C=3\n'
  const wide = () => Buffer.from(`\ufeff${text}`, 'utf16le')
  for (const contents of [text, wide(), wide().swap16()]) {
    const { VITE_A, VITE_B, VITE_C } = await variablesOf(contents)
    assert.deepEqual([VITE_A, VITE_B, VITE_C], ['1', 'é', '3'])
  }
})

test('invalid text is an error that names the file', async () => {
  for (const contents of [Buffer.from('VITE_A=é', 'latin1'), Buffer.from('VITE_A=1', 'utf16le')])
    await assert.rejects(variablesOf(contents), /\.env is not valid text/)
})
