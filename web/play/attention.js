// Tells a player whose tab is hidden that they are wanted: by the title, the icon, a sound and a notification.

/** @import { Status } from '../web/client/status.js' */

import { ignore } from '../web/client/util.js'
import { at } from './dom.js'
import { titleOfNews, waitingGuestOf } from './games.js'
import { profile } from './storage.js'
import { words } from './words.js'

/** @typedef {{ playerId: string, playerName: string }} Member */

const ALERT_ICON = `data:image/svg+xml,${encodeURIComponent(
  '<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 32 32"><circle cx="16" cy="16" r="16" fill="#d92d4b"/><path d="M16 7v11m0 6v1" stroke="#fff" stroke-width="5" stroke-linecap="round"/></svg>',
)}`
/** The chime's notes, in hertz. */
const NOTES = [660, 880]
const NOTE_S = 0.14
/** A battle's start and its first move share one chime. */
const QUIET_MS = 1_000

/** What the tab shows otherwise. */
export const brand = { title: document.title, icon: 'data:,' }
/** The keys of the reasons at the last drawing, and of those that the player has seen. */
let [known, seen] = [new Set(), new Set()]
let chimedAt = -QUIET_MS
/** @type {AudioContext | undefined} */
let audio
/** @type {Notification | undefined} */
let notification

export const canNotify = 'Notification' in window
export const hasSound = () => profile.get('muted') === undefined
export const notifies = () => canNotify && Notification.permission === 'granted' && profile.get('notify') !== undefined

export function toggleSound() {
  profile.set('muted', hasSound() ? 'yes' : '')
  chime()
}

/** Resolves to false if the browser refuses. */
export async function toggleNotifications() {
  const isWanted = !notifies()
  profile.set('notify', isWanted ? 'yes' : '')
  return !isWanted || (await Notification.requestPermission()) === 'granted'
}

/** Browsers let a page make a sound only if it has asked during a press. */
export function unlockSound() {
  if (hasSound()) audio ??= new AudioContext()
  audio?.resume().catch(ignore)
}

function chime() {
  if (!hasSound() || audio?.state !== 'running' || performance.now() - chimedAt < QUIET_MS) return
  chimedAt = performance.now()
  for (const [place, frequency] of NOTES.entries()) {
    const [tone, volume, from] = [new OscillatorNode(audio, { frequency }), new GainNode(audio), audio.currentTime + place * NOTE_S]
    volume.gain.setValueAtTime(0.2, from).exponentialRampToValueAtTime(0.001, from + 2 * NOTE_S)
    tone.connect(volume).connect(audio.destination)
    tone.start(from)
    tone.stop(from + 2 * NOTE_S)
  }
}

/** @param {string} text */
function notify(text) {
  try {
    notification?.close()
    notification = new Notification(text, { body: brand.title, silent: true })
    notification.onclick = () => window.focus()
  } catch {
    // Android has notifications only for service workers.
  }
}

/** Returns why the player is wanted, the most urgent first. A move stays due after the player has seen it. @param {Status<any>} status @param {string} me @param {Member} [asking] */
function reasonsOf(status, me, asking) {
  const say = words()
  const { battle, result, choices, optional, isSending, prompt, correspondence, isCorrespondence } = status
  const [own, guest] = [battle?.role === 'player' && battle, waitingGuestOf(status, me)]
  const others = correspondence?.battles.filter(({ roomId }) => roomId !== battle?.id) ?? []
  return [
    ...(own && choices.length > 0 && !isSending ? [{ key: `move ${prompt}`, text: say.yourTurn, stays: true }] : []),
    ...(own && !result && !isCorrespondence ? [{ key: `${own.id} started`, text: say.hasStarted, stays: false }] : []),
    ...(own && !result ? optional.map(it => ({ key: `optional ${JSON.stringify(it)}`, text: say.newChoice, stays: false })) : []),
    ...(guest ? [{ key: `guest ${guest.playerId}`, text: say.waitsInRoom(guest.playerName), stays: true }] : []),
    ...(asking ? [{ key: `again ${asking.playerId}`, text: say.wantsRematch(asking.playerName), stays: false }] : []),
    ...status.rematchOffers.map(({ roomId, playerName }) => ({
      key: `rematch ${roomId}`,
      text: say.wantsRematch(playerName),
      stays: false,
    })),
    ...(own && result ? [{ key: `${own.id} ended`, text: say.over, stays: false }] : []),
    ...others.flatMap(({ roomId, news }) => (news ? [{ key: `news ${roomId} ${news}`, text: titleOfNews(news), stays: false }] : [])),
    ...others.flatMap(({ roomId, isYourTurn }) => (isYourTurn ? [{ key: roomId, text: say.yourTurn, stays: true }] : [])),
  ]
}

/**
 * @param {Status<any> | undefined} status Undefined if the player is elsewhere.
 * @param {string} me
 * @param {Member} [asking] The opponent who has asked for the private room's next battle.
 */
export function drawAttention(status, me, asking) {
  const reasons = status ? reasonsOf(status, me, asking) : []
  const fresh = reasons.find(({ key }) => !known.has(key))
  known = new Set(reasons.map(({ key }) => key))
  if (!document.hidden) seen = known
  const isCurrent = status?.connection === 'online'
  const shown = document.hidden && isCurrent ? reasons.find(({ key, stays }) => stays || !seen.has(key)) : undefined
  const [title, icon] = shown ? [`${shown.text} – ${brand.title}`, ALERT_ICON] : [brand.title, brand.icon]
  if (document.title !== title) document.title = title
  if (at('icon').getAttribute('href') !== icon) at('icon').setAttribute('href', icon)
  if (!shown) notification?.close()
  if (!document.hidden || !fresh) return
  chime()
  if (notifies()) notify(fresh.text)
}
