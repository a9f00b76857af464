// One battle step by step: both sides, a slider over all messages, and the story in words.

import { patched } from '../web/client/delta.js'
import { h } from '../web/dom.js'
import { isTree } from '../web/game/json.js'
import { count, number, plain, span, time } from '../web/words.js'
import { announce, closeRoom } from './actions.js'
import { ask } from './api.js'
import { gameName } from './games.js'
import { button, head, meter, nameOf, nothing } from './parts.js'
import { links, outcome, presence, versus } from './rooms.js'
import { app, mayAct, since } from './state.js'
import { fightersOf, inWords, isQuiet, tell, tellCall } from './tell.js'

/** @typedef {import('./types.js').Message} Message */
/** @typedef {import('./types.js').BattleState} BattleState */
/** @typedef {import('../web/dom.js').Child} Child */
/** @typedef {import('./tell.js').Seats} Seats */
/** @typedef {{playerId: string, playerName: string}[]} Players */

/** So much of the story is shown at once, around the chosen step. */
const SHOWN = 300
const LINES_MAX = 12
const PLAY_MS = 700

/** The chosen step counts told messages; null follows the newest one. */
const chosen = {
  of: '',
  shown: -1,
  step: /** @type {number | null} */ (null),
  playing: /** @type {ReturnType<typeof setInterval> | undefined} */ (undefined),
}

export function stop() {
  clearInterval(chosen.playing)
  chosen.playing = undefined
}

/** The battle that was asked for last: only what is new is asked of its room, and nothing once it is over. */
const known = {
  of: '',
  room: /** @type {string | null} */ (null),
  messages: /** @type {Message[]} */ ([]),
  over: /** @type {(() => Child) | null} */ (null),
}

export function forgetBattle() {
  Object.assign(known, { of: '', messages: [], over: null })
}

/** @param {string} id @param {AbortSignal} signal */
export const room = (id, signal) => battle(id, id, signal)
/** @param {string} id @param {AbortSignal} signal */
export const report = (id, signal) => battle(id, null, signal)

/** Either address shows the room while there is one, and then the report. @param {string} id @param {string | null} roomId @param {AbortSignal} signal */
async function battle(id, roomId, signal) {
  if (known.of !== id) Object.assign(known, { of: id, room: roomId, messages: [], over: null })
  if (chosen.of !== id) {
    stop()
    Object.assign(chosen, { of: id, step: null, shown: -1 })
  }
  const draw = known.over ?? (await fromRoom(signal))
  if (draw) return draw
  /** @type {import('./types.js').Report} */
  const found = await ask(`battles/${encodeURIComponent(id)}`, { signal })
  known.room = found.endedAt ? null : found.roomId
  return (await fromRoom(signal)) ?? fromReport(found)
}

/** Returns nothing if there is no room. @param {AbortSignal} signal */
async function fromRoom(signal) {
  if (!known.room) return null
  const next = known.messages.length
  /** @type {import('./types.js').WholeRoom | null} */
  const found = await ask(`rooms/${encodeURIComponent(known.room)}?from=${next}`, { signal }).catch(error => {
    if (error.status !== 404) throw error
    known.room = null
    return null
  })
  if (!found) return null
  known.messages = [...known.messages.slice(0, next), ...found.messages]
  const steps = story(known.messages, found.stateNow, found.players, found.end?.reason)
  const draw = () => [
    head(found.end ? '#/ended' : '#/rooms', 'Battles', links(found.players)),
    facts(
      found.end ? outcome(found.players, found.end) : presence(found),
      gameName(found) && `Game: ${found.game}`,
      ...seating(found.players, found.stateNow, found.end),
      found.end ? ['Started ', time(found.startedAt)] : `Running for ${span(since(found.startedAt))}`,
      `Coordinator: node ${found.home}`,
      count(found.inputs, 'input'),
      `Pack ${found.pack}`,
    ),
    mayAct() &&
      !found.end &&
      h(
        'p',
        { class: 'buttons' },
        button('Announce to the players…', () => announce('the players', { room: found.roomId })),
        button('Close the room…', () => closeRoom(found), 'danger'),
      ),
    steps.length > 0 ? viewer(steps) : nothing('No turns have been played.', !found.end && 'The battle starts when all players are ready.'),
  ]
  if (found.end) known.over = draw
  return draw
}

/** @param {import('./types.js').Report} found */
function fromReport(found) {
  const steps = story(found.messages, found.state, found.players, found.result?.reason)
  const draw = () => [
    head('#/battles', 'Reports', links(found.players)),
    facts(
      found.endedAt ? outcome(found.players, found) : 'No result is recorded',
      gameName(found) && `Game: ${found.game}`,
      ...seating(found.players, found.state, found.result),
      ['Started ', time(found.startedAt)],
      found.seconds !== null && `Lasted ${span(found.seconds * 1000)}`,
    ),
    steps.length > 0
      ? viewer(steps)
      : nothing(
          'This battle has no messages.',
          found.withoutMessages?.replace(/^(?:missing: )?(.*)$/s, 'Reason: $1') ??
            'They are added shortly after the end, unless the battle was aborted or a player was erased.',
        ),
  ]
  if (found.endedAt && steps.length > 0) known.over = draw
  return draw
}

/**
 * The sides, and the seats, by whose numbers scripted rules name the players.
 * @param {Players} players
 * @param {BattleState} state
 * @param {import('./types.js').End | null} [end]
 * @returns {Child[]}
 */
function seating(players, state, end) {
  const seatOf = (/** @type {string} */ id) => players.findIndex(({ playerId }) => playerId === id)
  const sides = end?.sides?.map(side => side.map(seatOf)) ?? state?.$record?.rule_set?.sides
  return [
    sides && ['Sides: ', sides.map((side, at) => [at > 0 && ' against ', versus(side.flatMap(seat => players[seat] ?? []))])],
    state?.$record && ['Seats: ', players.map((it, seat) => [seat > 0 && ', ', `${seat} `, h('bdi', null, nameOf(it))])],
  ]
}

/** @param {Child[]} items */
const facts = (...items) =>
  h(
    'ul',
    { class: 'facts' },
    items.filter(Boolean).map(item => h('li', null, item)),
  )

/**
 * A message with the state after it, or a call of scripted rules with the state after its first change.
 * @typedef {{name: string, kind: string, raw: unknown, words: () => Child, state: BattleState, turn: number, seats: Seats}} Step
 * @param {Message[]} messages
 * @param {BattleState} now
 * @param {Players} players
 * @param {string | null} [reason] from the result. The last message says only that a banned or erased player left.
 * @returns {Step[]}
 */
function story(messages, now, players, reason) {
  const seats = players.map(({ playerId, playerName }, seat) => ({
    id: now?.$record?.players?.[seat]?.id ?? playerId,
    name: nameOf({ playerId, playerName }),
  }))
  /** @type {BattleState} */
  let state = {}
  const after = messages.map(({ stateDelta }) => (state = stateDelta ? patched(state, stateDelta) : state))
  const last = messages.length - 1
  /** @param {Message} raw @param {BattleState} state @returns {Step} */
  const step = (raw, state, turn = 0) => ({
    name: `message ${raw.sequenceId}`,
    kind: raw.type,
    raw,
    words: () => tell(raw.type === 'BATTLE_END' && reason ? { ...raw, data: { ...raw.data, reason } } : raw, state, seats),
    state,
    turn,
    seats,
  })
  if (fightersOf(now).length > 0) {
    return messages.flatMap((message, at) => {
      if (isQuiet(message) && at !== last) return []
      // Numbers that follow quietly belong to the step before them.
      let until = at
      while (until < last && isQuiet(messages[until + 1])) until += 1
      return [step(message, fightersOf(after[until]).length > 0 ? after[until] : now, after[at]?.currentTurn ?? 0)]
    })
  }
  const calls = now?.$record?.steps ?? []
  let taken = 0
  /** The message whose state the last call shows. No later step goes back behind it. */
  let reached = 0
  /** @param {number} many @param {number} next the first message that these calls have caused @returns {Step[]} */
  const take = (many, next) =>
    calls.slice(taken, taken + many).map(raw => {
      reached = Math.min(next, last)
      while (reached < last && !messages[reached].stateDelta && messages[reached].type !== 'TURN_ACTION') reached += 1
      return { name: `step ${(taken += 1)}`, kind: '', raw, words: () => tellCall(raw, seats), state: after[reached], turn: 0, seats }
    })
  // Each call of the rules ends with a prompt, which the next call answers. Only a forfeit has none.
  const steps = messages.flatMap((message, at) => [
    ...take(message.type === 'BATTLE_END' ? calls.length : 0, at),
    step(message, after[Math.max(at, reached)]),
    ...take(message.type === 'TURN_ACTION' ? 1 : 0, at + 1),
  ])
  return steps.length > 0 ? [...steps, ...take(calls.length, last)] : []
}

/** The state of a scripted battle, part by part. @param {unknown} state @param {Seats} seats */
function outline(state, seats) {
  const fields = state?.constructor === Object ? Object.entries(state) : [['state', state]]
  // A short list of structures, such as one for each seat, has a line for each.
  const parts = fields.flatMap(([key, value]) =>
    Array.isArray(value) && value.length <= LINES_MAX && value.some(isTree) ? value.map((it, at) => [`${key} ${at}`, it]) : [[key, value]],
  )
  return [
    h(
      'dl',
      { class: 'outline card', 'aria-label': 'State', tabindex: 0 },
      parts.map(([key, value]) => h('div', null, h('dt', { class: 'soft' }, inWords(key, seats)), h('dd', null, inWords(value, seats)))),
    ),
    rawJson('Raw state', state),
  ]
}

/** @param {string} name @param {unknown} value */
const rawJson = (name, value) => h('details', { class: 'raw' }, h('summary', null, name), h('pre', null, JSON.stringify(value, null, 2)))

/** @param {Step[]} steps */
function viewer(steps) {
  const last = steps.length - 1
  const at = Math.min(chosen.step ?? last, last)
  const { state, turn, name, raw, seats } = steps[at]
  /** @param {number} step */
  const go = step => {
    chosen.step = step >= last ? null : Math.max(0, step)
    app.redraw()
  }
  if (chosen.shown !== at) {
    chosen.shown = at
    requestAnimationFrame(reveal)
  }
  const play = () => {
    if (chosen.playing) stop()
    else {
      if (at === last) chosen.step = 0
      chosen.playing = setInterval(() => {
        if (chosen.step === null) stop()
        go((chosen.step ?? last) + 1)
      }, PLAY_MS)
    }
    app.redraw()
  }
  /** @param {KeyboardEvent} event */
  const onkeydown = event => {
    /** @type {Record<string, number>} */
    const keys = { ArrowLeft: at - 1, ArrowRight: at + 1, Home: 0, End: last }
    if (!(event.key in keys)) return
    event.preventDefault()
    stop()
    go(keys[event.key])
  }
  /** @param {string} sign @param {string} name @param {number} step */
  const jump = (sign, name, step) =>
    h(
      'button',
      {
        type: 'button',
        'aria-label': name,
        title: name,
        'aria-disabled': step < 0 || step > last || step === at,
        onclick: () => (stop(), go(step)),
      },
      sign,
    )
  const words = `${turn ? `Turn ${number(turn)}, ` : ''}step ${number(at + 1)} of ${number(last + 1)}`
  return h(
    'section',
    { class: 'battle', 'aria-label': 'Battle replay', onkeydown },
    h(
      'div',
      { class: 'stage' },
      fightersOf(state).length > 0 ? h('div', { class: 'sides card' }, fightersOf(state).map(one)) : outline(state, seats),
      h(
        'div',
        { class: 'steps card' },
        jump('«', 'First step', 0),
        jump('‹', 'Previous step', at - 1),
        h('button', { type: 'button', class: 'play', onclick: play }, chosen.playing ? 'Pause' : 'Play'),
        jump('›', 'Next step', at + 1),
        jump('»', 'Last step', last),
        h('span', { class: 'soft at' }, words),
        h('input', {
          type: 'range',
          min: 0,
          max: last,
          value: at,
          'aria-label': 'Step',
          'aria-valuetext': words,
          oninput: event => (stop(), go(Number(event.target.value))),
        }),
      ),
      rawJson(`Raw ${name}`, raw),
    ),
    told(steps, at, go),
  )
}

/** @param {Step[]} steps @param {number} at @param {(step: number) => void} go */
function told(steps, at, go) {
  const from = Math.max(0, Math.min(at - SHOWN / 2, steps.length - SHOWN))
  const part = steps.slice(from, from + SHOWN)
  return h(
    'ol',
    { class: 'story card', id: 'story', 'aria-label': 'Battle messages' },
    part.map(({ name, kind, words, turn }, place) => {
      const step = from + place
      const isNew = place === 0 || turn !== part[place - 1].turn
      return [
        isNew && turn > 0 && h('li', { class: 'turn', key: `turn ${turn}` }, `Turn ${turn}`),
        h(
          'li',
          { key: name },
          h('button', { type: 'button', 'aria-current': step === at && 'step', class: kind, onclick: () => (stop(), go(step)) }, words()),
        ),
      ]
    }),
  )
}

/** Scrolls the story, and not the page, to the chosen step. */
function reveal() {
  const place = document.getElementById('story')
  const step = place?.querySelector('[aria-current]')
  if (!place || !(step instanceof HTMLElement)) return
  const top = step.offsetTop - place.offsetTop
  if (top < place.scrollTop || top + step.offsetHeight > place.scrollTop + place.clientHeight)
    place.scrollTop = top - place.clientHeight / 2
}

/** @param {import('./types.js').Fighter} fighter @param {number} side */
function one({ name, rage, maxRage, activePet, team }, side) {
  const pet = team.find(({ id }) => id === activePet) ?? team[0]
  const life = pet.maxHp ? pet.currentHp / pet.maxHp : 0
  return h(
    'div',
    { class: `fighter side-${side}` },
    h('h2', null, h('bdi', null, name)),
    h(
      'p',
      null,
      h('b', null, h('bdi', null, pet.name || plain(pet.speciesID))),
      h('span', { class: 'soft' }, ` ${plain(pet.speciesID)}, ${pet.element}`),
    ),
    meter(life, life > 0.5 ? 'good life' : life > 0.2 ? 'warn life' : 'bad life'),
    h('p', { class: 'soft small' }, `${number(pet.currentHp)} of ${number(pet.maxHp)} HP · ${rage} of ${maxRage} rage`),
    h(
      'ul',
      { class: 'team', 'aria-label': 'Team' },
      team.map(({ id, name, speciesID, currentHp, maxHp }) => {
        const is = currentHp <= 0 ? 'fainted' : id === activePet ? 'fights' : 'waits'
        return h(
          'li',
          { key: id, class: is, title: `${name || plain(speciesID)}: ${currentHp} of ${maxHp} HP` },
          h(
            'span',
            { class: 'unseen' },
            `${name || plain(speciesID)}: ${{ fainted: 'fainted', fights: 'active', waits: 'in reserve' }[is]}`,
          ),
        )
      }),
    ),
  )
}
