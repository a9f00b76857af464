// The page: who plays, with which creatures, against whom.

/** @import { End } from '../web/client/client.js' */

import { BattleError } from '../web/client/client.js'
import { hurry, resultOf, rewrite, tick, watch } from './battle.js'
import { recallBot, resumeBot, sendBot } from './bot.js'
import { creature } from './creature.js'
import { at, make } from './dom.js'
import { Seat } from './guest.js'
import { drawTeam, elementOf, known, schemaOf } from './pack.js'
import { named, switchLanguage, translate, words } from './words.js'

/** @type {'online' | 'lost' | 'closed' | 'connecting' | ''} */
let connection = ''
/** Who is met: anybody, or the bot of this page. */
let withBot = false
/** @type {string | undefined} */
let bot
/** What there is to say about a failure. */
let notice = () => ''
/** @type {{ onlinePlayers: number, matchmakingQueue: number } | undefined} */
let counts

const name = /** @type {HTMLInputElement} */ (at('name'))
let team = (localStorage.getItem('play.team') ?? '').split(',')
if (!team.every(known)) changeTeam()

const seat = new Seat('player', client => {
  watch(client)
  client.on('connection', (state, why) => {
    connection = state
    if (state === 'closed' && why === 'DISCONNECTED') {
      notice = () => words().ended
      open('lobby')
    }
    write()
  })
  client.on('updateState', state => {
    counts = state
    write()
  })
  client.on('matchSuccess', ({ data }) => {
    // Somebody else may have been faster than the bot.
    if (withBot && data?.opponent.id !== bot) recallBot()
  })
  client.on('matchmakingError', ({ details }) => {
    notice = () => refusal(details, details)
    recallBot()
    open('lobby')
    write()
  })
  client.on('state', ({ status }) => {
    if (status !== 'Ended') open('battle')
  })
  client.on('end', how => {
    // The opponent may give up before this page has shown the battle.
    if (!at('battle').hidden) return
    open('lobby')
    reportEnd(how)
  })
  client.on('battleEvent', message => {
    // The battle ended while the page was loading.
    if (message.type === 'BATTLE_END' && !client.state) reportEnd(message.data)
  })
})

/** Shows the result of a battle in the lobby. @param {End} how */
function reportEnd(how) {
  notice = () => words().lastBattle(resultOf(how))
  write()
}

/** What the page says when it can't queue. @param {string} details The server's. @param {string} message */
function refusal(details, message) {
  return details === 'Failed to validate player data' ? words().otherPack : words().failed(message)
}

function changeTeam() {
  team = drawTeam()
  localStorage.setItem('play.team', team.join(','))
}

/** @param {'lobby' | 'looking' | 'battle'} view */
function open(view) {
  if (at('battle').hidden !== (view !== 'battle')) scrollTo(0, 0)
  at('battle').hidden = view !== 'battle'
  at('lobby').hidden = view === 'battle'
  at('looking').hidden = view !== 'looking'
  at('start').hidden = at('others').hidden = view === 'looking'
  sessionStorage.setItem('play.looking', view !== 'looking' ? '' : withBot ? 'bot' : 'anybody')
}

/** Writes the texts that are not the battle's. */
function write() {
  translate()
  const say = words()
  at('connection').textContent = connection && say[connection]
  at('connection').dataset.state = connection
  at('counts').textContent = counts ? say.counts(counts.onlinePlayers, counts.matchmakingQueue) : ''
  at('notice').textContent = notice()
  at('notice').hidden = !notice()
  at('team').replaceChildren(
    ...team.map(species => make('li', {}, creature(species, elementOf(species)), make('b', {}, named(species)), make('small', {}, named(elementOf(species))))),
  )
}

/** Looks for an opponent. @param {boolean} bots Whether the bot of this page shall be one. */
async function play(bots) {
  withBot = bots
  notice = () => ''
  localStorage.setItem('play.name', name.value)
  open('looking')
  connection ||= 'connecting'
  write()
  try {
    const client = await seat.take(name.value)
    // He may have left a battle that still runs.
    if (!client.fighting) {
      await client.join({ name: name.value, team: schemaOf(team) })
      if (bots) bot = await sendBot(words().botName)
    }
  } catch (error) {
    notice = () => refusal(error instanceof BattleError ? error.details : '', error instanceof Error ? error.message : String(error))
    if (connection === 'connecting') connection = ''
    open('lobby')
    write()
  }
}

at('start').addEventListener('submit', event => {
  event.preventDefault()
  play(false)
})
at('bot').onclick = () => name.reportValidity() && play(true)
at('bot-too').onclick = () => play(true)
at('others').onclick = () => {
  changeTeam()
  write()
}
at('cancel').onclick = async () => {
  open('lobby')
  await Promise.all([seat.client?.cancel(), recallBot()])
}
at('again').onclick = () => play(withBot)
at('home').onclick = () => open('lobby')
at('language').onclick = () => {
  switchLanguage()
  write()
  rewrite()
}
at('quick').onclick = () => {
  localStorage.setItem('play.quick', at('quick').ariaPressed === 'true' ? '' : 'yes')
  setPace()
}

function setPace() {
  const quick = localStorage.getItem('play.quick') === 'yes'
  at('quick').ariaPressed = String(quick)
  hurry(quick)
}

name.value = localStorage.getItem('play.name') ?? words().guest(Math.floor(Math.random() * 900) + 100)
setPace()
setInterval(tick, 250)
write()
// After a reload, the player is still in their battle or in the queue.
const lookingFor = sessionStorage.getItem('play.looking')
await Promise.all([seat.resume(), resumeBot()]).catch(() => {})
if (!seat.client?.fighting) {
  if (lookingFor) play(lookingFor === 'bot')
  else open('lobby')
}
