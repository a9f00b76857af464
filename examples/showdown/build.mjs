// Makes rules.js of the adapter and its engine: `npm install`, then `node build.mjs`. Another file may be named.
import { createRequire } from 'node:module';
import { delimiter } from 'node:path';
import { fileURLToPath } from 'node:url';

// The project's tests have their packages elsewhere and name the place in NODE_PATH, which `import` doesn't read.
const { buildSync } = createRequire(import.meta.url)('esbuild');

buildSync({
  entryPoints: [fileURLToPath(new URL('adapter.js', import.meta.url))],
  outfile: process.argv[2] ?? fileURLToPath(new URL('rules.js', import.meta.url)),
  nodePaths: process.env.NODE_PATH?.split(delimiter),
  bundle: true,
  // One script that leaves its exports in a global `rules`.
  format: 'iife',
  globalName: 'rules',
  // Packages then bring their builds for browsers, which import nothing of Node.
  platform: 'browser',
  define: { global: 'globalThis', 'process.env.NODE_ENV': '"production"' },
  minifySyntax: true,
  minifyWhitespace: true,
  charset: 'utf8',
  logLevel: 'warning',
  logOverride: { 'large-file': 'silent' },
});
