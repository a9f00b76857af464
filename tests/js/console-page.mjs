// Opens the console in a browser.

import { DEADLINE_MS } from './wait.mjs'

/**
 * Opens the address that `serverv2 console` prints. The page is closed with the test, which fails if it has thrown.
 * @param {import('node:test').TestContext} t
 * @param {import('playwright-core').Browser} browser
 * @param {import('./server.mjs').Node} node
 * @param {string} [path] The page to go on to, after `#/`.
 */
export async function openConsole(t, browser, node, path = '') {
  const page = await browser.newPage()
  const errors = []
  page.on('pageerror', error => errors.push(String(error)))
  t.after(async () => {
    await page.close()
    t.assert.deepEqual(errors, [])
  })
  page.setDefaultTimeout(DEADLINE_MS)
  await page.goto((await node.operate('console')).url)
  await page.getByRole('navigation', { name: 'Pages' }).waitFor()
  await visit(page, path)
  return page
}

/** Goes to another page of the console, without a reload. @param {import('playwright-core').Page} page @param {string} path */
export const visit = (page, path) => page.evaluate(to => location.assign(`#/${to}`), path)
