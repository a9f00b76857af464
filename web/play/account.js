// The form with which a player binds an email address, continues with one on this device, or logs out.

/** @import { Guest, Stored } from './guest.js' */

import { BattleError, bindEmail, logInByEmail, sendEmailCode } from '../web/client/client.js'
import { h, show } from '../web/dom.js'
import { at } from './dom.js'
import { SERVER } from './server.js'
import { language, words } from './words.js'

/** The address to which a code was sent, and the guest who binds it. @type {{ email: string, playerId?: string } | undefined} */
let sent
let problem = ''
let isBusy = false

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
    await step().catch(error => (problem = error instanceof BattleError && error.details ? error.details : say.failed(String(error))))
    isBusy = false
    changed()
  }
  /** @param {string} address @param {string} [playerId] */
  const sendCode = (address, playerId) =>
    run(async () => {
      await sendEmailCode(SERVER, { email: address, playerId, token: playerId && token }, options)
      sent = { email: address, playerId }
    })
  /** @param {string} code @param {NonNullable<typeof sent>} to */
  const confirm = (code, { email, playerId }) =>
    run(async () => {
      const account = await (playerId
        ? bindEmail(SERVER, { email, code, playerId, token }, options)
        : logInByEmail(SERVER, { email, code }, options))
      sent = undefined
      await become({ ...account, email })
    })
  /** @param {string} key @param {(value: string) => unknown} submit @param {import('../web/dom.js').Child[]} parts */
  const form = (key, submit, ...parts) => {
    const onsubmit = (/** @type {any} */ event) => {
      event.preventDefault()
      submit(event.target.elements[0].value.trim())
    }
    return h('form', { key, class: 'form', 'aria-busy': String(isBusy), onsubmit }, parts)
  }
  const field = (/** @type {string} */ title, /** @type {import('../web/dom.js').Attributes} */ attributes) =>
    h('label', { class: 'field' }, h('span', null, title), h('input', { required: true, ...attributes }))

  function parts() {
    if (email || isExternal)
      return [
        h('p', null, email ? say.bound(email) : say.loggedIn(name)),
        h('button', { type: 'button', onclick: () => run(() => become(undefined)) }, say.logOut),
      ]
    const to = sent
    if (to) {
      const code = field(say.code, { inputmode: 'numeric', autocomplete: 'one-time-code', pattern: '\\s*[0-9]{6}\\s*' })
      const back = h('button', { type: 'button', onclick: () => run(async () => (sent = undefined)) }, say.withdraw)
      return [
        h('p', null, say.codeSent(to.email)),
        form('code', value => confirm(value, to), code, h('button', { class: 'first' }, say.confirm), back),
      ]
    }
    const address = field(say.email, { type: 'email', autocomplete: 'email', maxlength: 254 })
    const recover = (/** @type {any} */ { target: { form } }) => form.reportValidity() && sendCode(form.elements[0].value.trim())
    const buttons = [
      h('button', { class: 'first' }, canBind ? say.bind : say.recover),
      canBind && h('button', { type: 'button', onclick: recover }, say.recover),
    ]
    return [
      h('p', null, canBind ? say.whyBind : say.whyRecover),
      form('email', value => sendCode(value, canBind ? guest.stored?.playerId : undefined), address, buttons),
    ]
  }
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
