// Decides which slow tests a change can affect.

import { relative } from 'node:path'

/**
 * Source paths, and the slow tests that cover them from outside their crate. A test is named by its suite, a space and
 * its own name.
 * @type {[RegExp, RegExp][]}
 */
const AREAS = [
  [/^storage\/src\//, /^test-damage|\/it-slow (powercut|disks|dirs)::/],
  [/^raft\/src\//, /^rust\/sim\/seeds|^js\/(cluster|rolling)\.|\/it-slow (cluster|members)::/],
  [/^raft\/sim\//, /^sim /],
  [/^generator\//, /^rust\/(sim\/seeds|machine\/properties)/],
  [/^machine\/src\/.*correspondence/, /^journey-correspondence|^js\/rules\/(correspondence|idle)\./],
  [/^crates\/battle\/src\/(host|replica|clocks)/, /\/it-slow (clocks|coordinators|replicas)::/],
  [/^(rules\/src|crates\/battle\/src\/scripted)/, /^conformance\/3-pets|^js\/rules\/(cluster|engines|nodejs|recovery|replays)\./],
  [/^platform\//, /^js\/rules\/(nodejs|portable)\./],
  [/^crates\/(gateway|service)\//, /^conformance\/1-builtin|^flood-test|\/it-slow (announce|flood|heartbeat|limits|load|rate_limits|shared_address|tabs)::/],
  [/^crates\/stores\/src\/redis/, /\/it-slow redis::/],
  [/^crates\/stores\/src\/(?!redis)/, /^js\/(expiry|migrate)\.|\/it-slow (database|reports)::/],
  [/^crates\/node\/src\/(rest|mail)/, /^js\/documents\.|\/it-slow (access|email|openapi|personal)::/],
  [/^crates\/node\/src\/(server|balance)|^src\//, /\/it-slow (balance|demo|dev_cluster|lifecycle|outputs)::/],
  [/^(crates|machine|raft|src).*\/(assets|packs|uploads)/, /^js\/rules\/assets/],
  [/^(web\/client|tests\/js\/journey)\//, /^js\/journey\.|^journey-/],
  [/^web\/(play|game|look)\//, /^js\/(rules\/)?play\.|^js\/rules\/(chess-page|deployed-page|slips-page|links|looks|table)\.|^journey-browsers/],
  [/^web\/rules\/|^rules\/src\/workbench/, /^js\/rules\/(page|workbench)\./],
  [/^web\/boardgame-io\//, /^js\/rules\/boardgame-io/],
  [/^(web\/boardgame-io|crates\/boardgame|tests\/js\/boardgame|(crates|machine).*\/matches)/, /^js\/boardgame\//],
  [/^(web\/client\/delta|crates\/battle\/src\/(delta|scripted)|rules\/src\/lazy_json)/, /^js\/rules\/(boardgame-io-differential|values-cluster)\./],
  [/^examples\/chess\//, /^js\/rules\/chess-page\./],
  [/^docs\/protocol\/.*\.json/, /^js\/documents\./],
  [/^docs\/tutorial\.md/, /^js\/rules\/play\.\S+ the manual/],
  [/^(packaging\/npm|src\/cli\/npm|rules\/src\/author\/(template|existing|vendor)|examples\/.*package\.json|docs\/tutorial)/, /^js\/npm-packages\./],
  [/^tests\/js\/conformance\/.*\.mjs/, /^conformance\//],
  [/^chaos\/(bugs|src\/check)/, /^bugs /],
  [/^crates\/battle\/src\/clocks|^chaos\/src\/.*(ledger|tight_player)/, /^chaos-clocks/],
  [/^(chaos\/src\/cluster|tests\/netns)/, /^netns-test/],
]

/**
 * Returns whether a change to these paths can affect a slow test: they include its own file, its crate or its area.
 * @param {string[]} paths Relative to `root`.
 * @param {string} root
 * @returns {(suite: import('./suites.mjs').Suite, test?: string) => boolean}
 */
export function affectedBy(paths, root) {
  const patterns = AREAS.filter(([source]) => paths.some(path => source.test(path))).map(([, tests]) => tests)
  return ({ name, file, rust, cwd }, test = '') => {
    const crate = rust && relative(root, cwd)
    const rustPaths = crate ? [`${crate}/src/`, `${crate}/tests/`] : [`tests/it/${test.split('::')[0]}`]
    const isOwn = path => path === file || (rust && rustPaths.some(start => path.startsWith(start)))
    return paths.some(isOwn) || patterns.some(pattern => pattern.test(`${name} ${test}`))
  }
}

/**
 * Returns the patterns that match none of these paths, or none of these tests.
 * @param {string[]} paths
 * @param {string[]} tests
 * @returns {RegExp[]}
 */
export function unusedPatterns(paths, tests) {
  const unused = (pattern, names) => (names.some(name => pattern.test(name)) ? [] : [pattern])
  return AREAS.flatMap(([source, covering]) => [...unused(source, paths), ...unused(covering, tests)])
}
