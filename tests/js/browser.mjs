// A real browser for the tests of the pages: the installed Chromium without a window.

import { chromium } from 'playwright-core'

import { onPath } from './programs.mjs'

/** Gives a Browser of Playwright; the caller closes it. `options` are further ones of `chromium.launch`. */
export async function startBrowser(options = {}) {
  return await chromium.launch({
    executablePath: process.env.CHROMIUM ?? onPath('chromium', 'chromium-browser', 'google-chrome') ?? 'chromium',
    // No name has an address but this machine's: neither the browser nor a page can reach anybody else.
    args: ['--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE localhost, EXCLUDE 127.0.0.1'],
    ...options,
  })
}

/** Runs in /play/. Lists the news of a battle that is outside the window or cut off, and the page itself if it scrolls. */
export function outOfSight() {
  if (!document.querySelector('#battle')?.checkVisibility()) return []
  const isInSight = element => {
    const { left, top, width, height } = element.getBoundingClientRect()
    return [top + 2, top + height - 2].every(y => element.contains(document.elementFromPoint(left + width / 2, y)))
  }
  const news = document.querySelectorAll('#versus li, #news, #refusal, #announced, #waiting, #optional h2, #end :is(h2, p, button), #back')
  const hidden = [...news].filter(it => it.checkVisibility() && !isInSight(it)).map(it => it.id || it.textContent)
  return document.documentElement.scrollHeight > innerHeight ? [...hidden, 'the page'] : hidden
}
