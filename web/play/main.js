// Connects the page's buttons to its actions, and starts it.

import { ignore, pause } from '../web/client/util.js'
import { ignoreDoubleClicks } from '../web/dom.js'
import * as actions from './actions.js'
import { readAddress } from './address.js'
import { toggleNotifications, toggleSound, unlockSound } from './attention.js'
import { hurry } from './battle.js'
import { at, copy } from './dom.js'
import { refreshEnded } from './ended.js'
import { checkLookNode, listeners } from './game.js'
import { rememberBattle, showLastBattle } from './last.js'
import { changeCreatures } from './lobby.js'
import { addBot, isPractice, playInRoom, startEarly } from './room.js'
import { rewrite, tick } from './stage.js'
import * as starts from './starts.js'
import { hasSeveralGames, headerKeyOf, loadedGame, playsByCorrespondence, resultIn, screenOf } from './state.js'
import { claimPlayer, profile } from './storage.js'
import { dispatch, page, redraw } from './store.js'
import { draw } from './view.js'
import { switchLanguage, words } from './words.js'

const { guest, start } = actions

at('start').addEventListener('submit', event => {
  event.preventDefault()
  const { room, invitation } = page.state.address
  if (room) actions.enterRoom(room, false)
  else start(invitation ? starts.acceptInvitation : starts.findOpponent)
})
at('spectate').onclick = () => actions.enterRoom(page.state.address.room ?? '', true)
at('bot').onclick = at('bot-too').onclick = () => start(starts.playBots)
at('alone').onclick = () => start(starts.playAlone)
at('begin').onclick = () => actions.manageRoom(startEarly)
at('add-bot').onclick = () => actions.manageRoom(addBot)
at('invite').onclick = () => start(starts.inviteFriend)
at('again').onclick = starts.playAgain
at('ready').onclick = () => start(playInRoom)
at('unready').onclick = () => actions.manageRoom(client => client.clearReady())
at('to-room').onclick = () => dispatch({ type: 'dismissed', closed: resultIn(page.state) })
at('withdraw').onclick = starts.withdrawRematch
at('refuse').onclick = starts.refuseRematch
at('another').onclick = () => start(starts.findAnother)
at('back').onclick = () => {
  if (screenOf(page.state) !== 'battle') at('games').scrollIntoView()
  else if (playsByCorrespondence(page.state.status)) actions.closeGame()
  else dispatch({ type: 'list', isOpen: !page.state.isListOpen })
}
at('retry').onclick = actions.resume
at('new-guest').onclick = () => actions.switchTo()
at('sound').onclick = () => {
  toggleSound()
  redraw()
}
at('notify').onclick = async () => {
  dispatch({ type: 'notice', notice: (await toggleNotifications()) ? undefined : { key: 'notifyDenied' } })
}
for (const event of ['pointerup', 'keydown']) addEventListener(event, unlockSound, true)
addEventListener('keydown', ({ key }) => key === 'Escape' && dispatch({ type: 'list', isOpen: false }))
document.addEventListener('visibilitychange', redraw)
at('home').onclick = () => (playsByCorrespondence(page.state.status) ? actions.closeGame() : start(actions.leave))
at('leave').onclick = at('stop').onclick = at('cancel').onclick = () => start(actions.leave)
at('decline').onclick = () => dispatch({ type: 'declined' })
at('sit').onclick = at('sit-too').onclick = () => start(starts.takeSeat)
at('copy').onclick = () => copy(/** @type {HTMLInputElement} */ (at('link'))).then(redraw)
at('others').onclick = () => {
  if (page.state.game) changeCreatures(page.state.game)
  redraw()
}
at('dismiss').onclick = () => {
  if (headerKeyOf(page.state.notice)) dispatch({ type: 'notice' })
  else dispatch({ type: 'dismissed', closed: { announcement: page.state.status.announcement } })
}
at('here').onclick = () => location.reload()
at('language').onclick = () => {
  switchLanguage()
  listeners.changed()
}
at('quick').onclick = () => {
  profile.set('quick', at('quick').getAttribute('aria-pressed') === 'true' ? '' : 'yes')
  setPace()
}
/** The screen that was drawn last. @type {ReturnType<typeof screenOf> | undefined} */
let drawn
/** The game that was drawn last. @type {string | undefined} */
let drawnGame
let hadBattle = false
page.draw = () => {
  const screen = screenOf(page.state)
  if ((drawn === 'battle') !== (screen === 'battle')) scrollTo(0, 0)
  if (!loadedGame(page.state)) actions.activeGame()
  if (screen === 'lobby' && (drawn !== screen || drawnGame !== page.state.game?.id)) actions.refreshRatings()
  const hasLeftBattle = hadBattle && !actions.hasBattle()
  hadBattle = actions.hasBattle()
  if (hasLeftBattle && hasSeveralGames(page.state)) actions.showLook()
  draw(page.state)
  // A result that was drawn behind another screen could not take the focus.
  if (screen === 'battle' && drawn !== screen) at('result').focus({ preventScroll: true })
  drawn = screen
  drawnGame = page.state.game?.id
  rememberBattle(page.state)
}
listeners.changed = () => {
  page.draw()
  rewrite()
}

function setPace() {
  const quick = profile.get('quick') === 'yes'
  at('quick').setAttribute('aria-pressed', String(quick))
  hurry(quick)
}

actions.nameField.value = profile.get('name') ?? words().guest(Math.floor(Math.random() * 900) + 100)
actions.nameField.oninput = () => {
  actions.nameField.setCustomValidity('')
  profile.set('name', actions.typedName())
}
setPace()
setInterval(tick, 250)
setInterval(() => guest.client?.battle && page.state.status.connection === 'online' && checkLookNode(), 5_000)
setInterval(() => {
  if (screenOf(page.state) === 'battle') refreshEnded()
  const isIdle = screenOf(page.state) !== 'pause' && !guest.client?.battle && !document.hidden
  if (!isIdle || page.state.status.connection === 'lost') return
  actions.refreshGame()
  actions.refreshLink()
}, actions.REFRESH_MS)
// The next screen may have a button in the same place.
ignoreDoubleClicks(target => target.closest('main button:not(.form [type=button], #others)') !== null)
claimPlayer(() => {
  dispatch({ type: 'phase', phase: 'otherTab' })
  guest.retire()
})
addEventListener('popstate', () => {
  dispatch({ type: 'address', address: readAddress() })
  if (location.hash) actions.followLogin()
  else actions.followAddress()
})
page.draw()
await actions.followLogin()
await actions.activeGame()
await guest.resume().catch(error => ['LOGIN_ENDED', 'GUEST_REFUSED'].includes(actions.codeOf(error)) && actions.fail(error))
await actions.followAddress()
await showLastBattle()
// Nobody is waiting for a rematch against a bot.
const { client } = guest
if (client?.room && !client.battle && !page.state.status.battle && isPractice(client.room)) await client.leaveRoom().catch(ignore)
await actions.activeGame()
await pause(0)
dispatch({ type: 'phase', phase: 'ready' })
