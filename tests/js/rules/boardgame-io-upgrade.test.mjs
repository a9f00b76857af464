// The changelog's step that replaces a project's boardgame.io adapter.

import assert from 'node:assert/strict'
import { cpSync, readFileSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'

import { run, temporary } from '../programs.mjs'
import { devNode, writeFiles } from '../server.mjs'
import { pathOf } from './boardgame-io/projects.mjs'

const DEPLOY_SECRET = '5f0c9b7e2a41d8c36b9e07f1a4d25c83e6b1790fd4a2c8e35b7f6019ad3c4e82'

test('deploy refuses a build with an earlier adapter, and takes it after the step that it names', async t => {
  const node = await devNode({ DEPLOY_SECRET }).start()
  t.after(() => node.terminate())
  const [dir, bin] = [join(temporary(), 'game'), temporary()]
  symlinkSync(process.env.SERVERV2_BIN, join(bin, 'serverv2'))
  const env = { ...process.env, PATH: `${bin}:${process.env.PATH}`, DEPLOY_SECRET, npm_config_audit: 'false', npm_config_prefer_offline: 'true' }
  const sh = line => run('sh', ['-c', line], { cwd: dir, env, timeout: 300_000 })

  const { dependencies, devDependencies } = JSON.parse(readFileSync(pathOf('examples/boardgame-io/package.json'), 'utf8'))
  const own = { 'boardgame.io': dependencies['boardgame.io'], esbuild: devDependencies.esbuild, 'serverv2-boardgame-io': 'file:vendor/serverv2-boardgame-io' }
  cpSync(pathOf('web/boardgame-io'), join(dir, 'vendor/serverv2-boardgame-io'), { recursive: true })
  const version = 'vendor/serverv2-boardgame-io/version.js'
  writeFiles({
    [version]: readFileSync(join(dir, version), 'utf8').replace(/STAMP = '.*'/, "STAMP = ''"),
    'package.json': JSON.stringify({ scripts: { build: 'node build.mjs' }, dependencies: own }),
    'pack.json': JSON.stringify({ id: 'game', version: '1.0.0', rules: 'rules.js' }),
    'build.mjs': readFileSync(pathOf('examples/boardgame-io/build.mjs')),
    'src/Game.js': readFileSync(pathOf('examples/boardgame-io/src/Game.js')),
    'src/rules.js': readFileSync(pathOf('examples/boardgame-io/src/rules.js')),
  }, dir)
  await sh('npm install && npm run build')

  const deploy = () => sh(`serverv2 deploy . --url ${node.url}`)
  const { stderr } = await deploy().then(() => assert.fail('it was deployed'), error => error)
  const [step] = /In the pack's directory, run .*`npm run build`/.exec(stderr) ?? assert.fail(stderr)
  assert.ok(readFileSync(pathOf('CHANGELOG.md'), 'utf8').includes(step), step)
  for (const [, line] of step.matchAll(/`(.*?)`/g)) await sh(line)
  await deploy()
})
