// Bundles game.js and chess.js into rules.js, or into the file that the first argument names.
import { createRequire } from 'node:module';
import { delimiter } from 'node:path';
import { fileURLToPath } from 'node:url';

// The project's tests name their packages in NODE_PATH, which `import` doesn't read.
const { buildSync } = createRequire(import.meta.url)('esbuild');

buildSync({
  entryPoints: [fileURLToPath(new URL('game.js', import.meta.url))],
  outfile: process.argv[2] ?? fileURLToPath(new URL('rules.js', import.meta.url)),
  nodePaths: process.env.NODE_PATH?.split(delimiter),
  bundle: true,
  format: 'esm',
  platform: 'browser',
  logLevel: 'warning',
});
