// Makes rules.js, the one file that the server runs, of src/rules.ts and all that it imports. With --watch it does so
// again whenever one of them changes.
import { writeFileSync } from 'node:fs';
import { context } from 'esbuild';

const isWatching = process.argv.includes('--watch');

// When it can't make rules.js anew, esbuild deletes it. This writes the reason there, for the page /rules/ to show.
const mistakes = {
  name: 'mistakes',
  setup({ onEnd }) {
    onEnd(({ errors: [error] }) => {
      if (!isWatching || !error) return;
      const { file, line, column } = error.location ?? {};
      const text = file ? `${file}:${line}:${column}: ${error.text}` : error.text;
      writeFileSync(`${import.meta.dirname}/rules.js`, `throw new SyntaxError(${JSON.stringify(text)});\n`);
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
