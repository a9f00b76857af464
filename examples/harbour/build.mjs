// Makes rules.js, the one file that the server runs, of src/rules.ts and all that it imports. With --watch it does so
// again whenever one of them changes.
import { readFileSync, writeFileSync } from 'node:fs';
import { context } from 'esbuild';

const isWatching = process.argv.includes('--watch');

/** Encodes a number for a source map, once it has been doubled. */
const vlq = (n) =>
  'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/'[n < 32 ? n : 32 + (n % 32)] + (n < 32 ? '' : vlq(n >> 5));

/** Returns a comment with a source map that leads to this place. */
function mapTo({ file, line, column }) {
  const sourcesContent = [readFileSync(`${import.meta.dirname}/${file}`, 'utf8')];
  const map = { version: 3, sources: [file], sourcesContent, names: [], mappings: `AA${vlq(2 * (line - 1))}${vlq(2 * column)}` };
  return `//# sourceMappingURL=data:application/json;base64,${Buffer.from(JSON.stringify(map)).toString('base64')}`;
}

// When it can't make rules.js anew, esbuild deletes it. This writes the reason there, for the page /rules/ to show.
const mistakes = {
  name: 'mistakes',
  setup({ onEnd }) {
    onEnd(({ errors: [error] }) => {
      if (!isWatching || !error) return;
      const map = error.location ? mapTo(error.location) : '';
      writeFileSync(`${import.meta.dirname}/rules.js`, `throw new SyntaxError(${JSON.stringify(error.text)});\n${map}\n`);
    });
  },
};

const bundle = await context({
  absWorkingDir: import.meta.dirname,
  entryPoints: ['src/rules.ts'],
  outfile: 'rules.js',
  bundle: true,
  // So that the tests can import the same file that the server runs.
  format: 'cjs',
  target: 'es2022',
  // Packages then bring their builds for browsers, which import nothing of Node.
  platform: 'browser',
  define: { 'process.env.NODE_ENV': '"production"' },
  // The server finds the lines of the sources in it when something fails.
  sourcemap: true,
  logLevel: 'info',
  plugins: [mistakes],
});

if (isWatching) {
  await bundle.watch();
} else {
  await bundle.rebuild();
  await bundle.dispose();
}
