// Makes packs of the examples that bring an engine.
import { execFile } from 'node:child_process';
import { copyFile, cp, mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

import { temporary } from '../programs.mjs';

const run = promisify(execFile);
const examples = fileURLToPath(new URL('../../../examples/', import.meta.url));
const packages = fileURLToPath(new URL('../node_modules', import.meta.url));

/** Builds the example of that name into a folder, which then is a pack; gives the path of its rules. */
export async function bundle(example, folder) {
  const rules = join(folder, 'rules.js');
  await mkdir(folder, { recursive: true });
  await copyFile(join(examples, example, 'pack.json'), join(folder, 'pack.json'));
  await run(process.execPath, [join(examples, example, 'build.mjs'), rules], {
    env: { ...process.env, NODE_PATH: packages },
  });
  return rules;
}

/** Builds `examples/chess` with its look and rule sets, and returns the pack's directory. */
export async function chessPack(folder = join(temporary(), 'chess')) {
  await bundle('chess', folder);
  for (const name of ['look.js', 'rulesets']) await cp(join(examples, 'chess', name), join(folder, name), { recursive: true });
  return folder;
}
