// Executables that stand for installed versions of Node.js.

import { chmodSync, writeFileSync } from 'node:fs'

/** With this flag, V8 has a built-in that it otherwise lacks, as another version would. */
export const OTHER_RESULTS = '--expose-gc'

/** Writes an executable that stands for an installed Node. @param {string} path @param {string} [flags] */
export function installNode(path, flags = '') {
  const identity = JSON.stringify([path, process.version])
  writeFileSync(path, `#!/bin/sh\n[ "$1" = -p ] && echo '${identity}' && exit\nexec '${process.execPath}' ${flags} "$@"\n`)
  chmodSync(path, 0o755)
  return path
}
