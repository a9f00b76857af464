// The page's language, and names in it.

/** @import { PetView } from '../web/client/protocol.js' */

import { IN_CHINESE } from './chinese.js'
import { ENGLISH } from './english.js'
import { CHINESE } from './names.js'
import { profile } from './storage.js'

let chinese = (profile.get('language') ?? navigator.language).startsWith('zh')

/** The texts of the language that was chosen. */
export const words = () => (chinese ? IN_CHINESE : ENGLISH)

/** The tag of the language that was chosen. */
export const language = () => (chinese ? 'zh' : 'en')

/** Goes on in the other language. */
export function switchLanguage() {
  chinese = !chinese
  profile.set('language', chinese ? 'zh' : 'en')
}

/** The language in which the fixed texts were written. */
let written = ''

/** Puts the fixed texts of the page in their places. Writing them again would undo a browser's translation. */
export function translate() {
  if (written === language()) return
  document.documentElement.lang = written = language()
  for (const place of /** @type {NodeListOf<HTMLElement>} */ (document.querySelectorAll('[data-say]'))) {
    const text = words()[/** @type {'title'} */ (place.dataset.say)]
    place.textContent = text
  }
}

/** A name for what the server calls `skill_tide_of_ages`. @param {string} id */
export function named(id) {
  const bare = id.replace(/^(pet|skill|effect|mark(_ability|_emblem)?)_/, '')
  const chosen = chinese && CHINESE.get(bare)
  if (chosen) return chosen
  const capital = (/** @type {string} */ word) => word.charAt(0).toUpperCase() + word.slice(1)
  return bare
    .split('_')
    .map((word, at) => (at > 0 && /^(at|of|the|without)$/.test(word) ? word : capital(word)))
    .join(' ')
}

/** What a creature is called: by its owner, or as its species. @param {PetView} pet */
export function nameOf({ name, speciesID }) {
  return speciesID.slice('pet_'.length) === name.toLowerCase() ? named(speciesID) : name
}
