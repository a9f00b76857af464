// The form with which a player binds an email address, continues with one on this device, or logs out.

/** @import { Guest, Stored } from './guest.js' */

import { BattleError, bindEmail, logInByEmail, sendEmailCode } from '../web/client/client.js'
import { hasCode } from '../web/client/error.js'
import { pause } from '../web/client/util.js'
import { h, show } from '../web/dom.js'
import { at } from './dom.js'
import { SERVER } from './server.js'
import { profile, tab } from './storage.js'
import { page } from './store.js'
import { language, words } from './words.js'

/** @typedef {{ email: string, playerId?: string }} Sent The address to which a code was sent, and the guest who binds it. */

/** How long the server accepts a code. */
const CODE_MS = 10 * 60_000

let problem = ''
let isBusy = false
/** Whether the form has been opened for a login that was begun before the page was loaded. */
let isRestored = false

/** Returns the last request for a code, while that is valid. A phone may drop the tab while its mail app is open. @returns {(Sent & { isHidden?: boolean }) | undefined} */
function lastSent() {
  const sent = JSON.parse(profile.get('code') ?? 'null')
  return sent?.until > Date.now() ? sent : undefined
}

/** @param {object | undefined} sent */
const keepSent = sent => profile.set('code', sent ? JSON.stringify(sent) : '')

/** @param {unknown} error */
function problemOf(error) {
  if (!(error instanceof BattleError) || !error.details) return words().failed(String(error))
  return error.code === 'UNREACHABLE' ? words().noServer : error.details
}

/** Chinese and Japanese keyboards type full-width letters and digits, and a pasted text may have spaces or invisible marks. @param {string} text */
const plainOf = text =>
  text
    .normalize('NFKC')
    .replaceAll('。', '.')
    .replace(/[\s\p{Cf}]/gu, '')

/** Corrects how the field of a form was typed, and returns its value if that is valid. @param {HTMLFormElement} form */
function entryOf(form) {
  const field = /** @type {HTMLInputElement} */ (form.elements[0])
  field.value = field.type === 'email' ? plainOf(field.value) : plainOf(field.value).replace(/\D/g, '')
  return form.reportValidity() ? field.value : undefined
}

/**
 * Has a code sent, and returns the address as the server knows it. The server tells capitals from small letters, so the
 * page binds small ones. Another client may have bound capitals.
 * @param {string} typed
 * @param {string | undefined} playerId
 * @param {string | undefined} token
 */
async function requestCode(typed, playerId, token) {
  const [small, game] = [typed.toLowerCase(), page.state.game?.id]
  const send = (/** @type {string} */ email) =>
    sendEmailCode(SERVER, { email, playerId, token: playerId && token }, { language: language(), game }).then(() => email)
  if (playerId || typed === small) return await send(small)
  return await send(typed).catch(error => (hasCode(error, 'HTTP 404') ? send(small) : Promise.reject(error)))
}

/**
 * @param {Guest} guest
 * @param {{canBind: boolean, become: (player: Stored | undefined) => Promise<void>, switchTo: (player: Stored) => Promise<void>, changed: () => void}} page
 */
export function drawAccount(guest, { canBind, become, switchTo, changed }) {
  const say = words()
  const options = { language: language() }
  const { name = '', email, isExternal } = guest.stored ?? {}
  const token = guest.client?.token

  /** @param {() => Promise<unknown>} step */
  const run = async step => {
    if (isBusy) return
    isBusy = true
    problem = ''
    changed()
    await step().catch(error => (problem = problemOf(error)))
    isBusy = false
    changed()
    // The step may have replaced the form that had the focus.
    await pause(0)
    const next = /** @type {HTMLElement | null} */ (at('account').querySelector('input') ?? at('account').firstElementChild)
    if (document.activeElement === document.body) next?.focus({ preventScroll: true })
  }
  /** @param {string} address @param {string} [playerId] */
  const sendCode = (address, playerId) =>
    run(async () => {
      const last = lastSent()
      const isRepeated = last?.email.toLowerCase() === address.toLowerCase() && last.playerId === playerId
      try {
        keepSent({ email: await requestCode(address, playerId, token), playerId, until: Date.now() + CODE_MS })
        tab.set('code', '')
      } catch (error) {
        // It is too soon for another code, and the last one is still valid.
        if (!isRepeated || !hasCode(error, 'HTTP 429')) throw error
        keepSent({ ...last, isHidden: false })
      }
    })
  /** @param {string} code @param {Sent} to */
  const confirm = (code, { email, playerId }) =>
    run(async () => {
      const account = await (playerId
        ? bindEmail(SERVER, { email, code, playerId, token }, options)
        : logInByEmail(SERVER, { email, code }, options))
      keepSent(undefined)
      for (const key of ['email', 'code']) tab.set(key, '')
      await become({ ...account, email })
    })
  /** @param {string} key @param {(value: string) => unknown} submit @param {import('../web/dom.js').Child[]} parts */
  const form = (key, submit, ...parts) => {
    const onsubmit = (/** @type {any} */ event) => {
      event.preventDefault()
      const value = entryOf(event.target)
      if (value) submit(value)
    }
    return h('form', { key, class: 'form', novalidate: true, 'aria-busy': String(isBusy), onsubmit }, parts)
  }
  /** What is typed survives a reload. @param {string} key @param {string} title @param {import('../web/dom.js').Attributes} attributes */
  const field = (key, title, attributes) => {
    const oninput = (/** @type {any} */ { target }) => tab.set(key, target.value)
    return h(
      'label',
      { class: 'field' },
      h('span', null, title),
      h('input', { required: true, value: tab.get(key), oninput, ...attributes }),
    )
  }
  const sent = lastSent()
  const to = sent && !sent.isHidden && [undefined, guest.stored?.playerId].includes(sent.playerId) ? sent : undefined

  function parts() {
    if (email || isExternal)
      return [
        h('p', null, email ? say.bound(email) : say.loggedIn(name)),
        h('button', { type: 'button', onclick: () => run(() => become(undefined)) }, say.logOut),
      ]
    if (to) {
      const code = field('code', say.code, {
        inputmode: 'numeric',
        autocomplete: 'one-time-code',
        pattern: '[0-9]{6}',
        title: say.codeFormat,
      })
      const back = h('button', { type: 'button', onclick: () => run(async () => keepSent({ ...to, isHidden: true })) }, say.withdraw)
      return [
        h('p', null, say.codeSent(to.email)),
        form('code', value => confirm(value, to), code, h('button', { class: 'first' }, say.confirm), back),
      ]
    }
    const address = field('email', say.email, { type: 'email', autocomplete: 'email', maxlength: 254 })
    const recover = (/** @type {any} */ { currentTarget }) => {
      const value = entryOf(currentTarget.form)
      if (value) sendCode(value)
    }
    const buttons = [
      h('button', { class: 'first' }, canBind ? say.bind : say.recover),
      canBind && h('button', { type: 'button', onclick: recover }, say.recover),
    ]
    return [
      h('p', null, canBind ? say.whyBind : say.whyRecover),
      form('email', value => sendCode(value, canBind ? guest.stored?.playerId : undefined), address, buttons),
    ]
  }
  if (!isRestored && !email && !isExternal && (to || tab.get('email'))) at('account').setAttribute('open', '')
  isRestored = true
  const earlier = guest.earlier.map(player =>
    h('button', { key: player.playerId, type: 'button', onclick: () => run(() => switchTo(player)) }, say.continueAs(player.name)),
  )
  show(at('earlier'), earlier.length > 0 && [h('p', { class: 'soft' }, say.earlier), earlier])
  show(
    at('account'),
    h('summary', null, email || isExternal ? say.account : canBind ? say.otherDevice : say.byEmail),
    parts(),
    problem && h('p', { key: 'problem', role: 'alert' }, problem),
  )
}
