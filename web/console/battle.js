// One battle step by step: both sides, a slider over all messages, and the story in words.

import { patched } from '../web/client/delta.js'
import { h } from '../web/dom.js'
import { count, number, plain, span, time } from '../web/words.js'
import { announce, closeRoom } from './actions.js'
import { ask } from './api.js'
import { button, head, meter, nothing } from './parts.js'
import { links, outcome, presence } from './rooms.js'
import { app, mayAct, since } from './state.js'
import { fightersOf, isQuiet, tell } from './tell.js'

/** @typedef {import('./types.js').Message} Message */
/** @typedef {import('./types.js').BattleState} BattleState */
/** @typedef {import('../web/dom.js').Child} Child */

/** So much of the story is shown at once, around the chosen step. */
const SHOWN = 300
const PLAY_MS = 700

/** The chosen step counts told messages; null follows the newest one. */
const chosen = {
  of: '',
  shown: -1,
  step: /** @type {number | null} */ (null),
  playing: /** @type {ReturnType<typeof setInterval> | undefined} */ (undefined),
}

/** @param {string} id */
function choose(id) {
  if (chosen.of === id) return
  stop()
  chosen.of = id
  chosen.step = null
  chosen.shown = -1
}

export function stop() {
  clearInterval(chosen.playing)
  chosen.playing = undefined
}

/** The battle that was asked for last: only what is new is asked for again, and nothing once it is over. */
const known = { of: '', messages: /** @type {Message[]} */ ([]), over: /** @type {(() => Child) | null} */ (null) }

/** @param {string} id */
function know(id) {
  if (known.of !== id) Object.assign(known, { of: id, messages: [], over: null })
  choose(id)
}

/** @param {string} id @param {AbortSignal} signal */
export async function room(id, signal) {
  know(id)
  if (known.over) return known.over
  const next = known.messages.length
  /** @type {import('./types.js').WholeRoom} */
  const found = await ask(`rooms/${encodeURIComponent(id)}?from=${next}`, { signal })
  known.messages = [...known.messages.slice(0, next), ...found.messages]
  const steps = story(known.messages, found.stateNow)
  const draw = () => [
    head(found.end ? '#/ended' : '#/rooms', 'Battles', links(found.players)),
    facts(
      found.end ? outcome(found.players, found.end) : presence(found),
      found.end ? ['Started ', time(found.startedAt)] : `Running for ${span(since(found.startedAt))}`,
      `Coordinator: node ${found.home}`,
      count(found.inputs, 'choice'),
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
    viewer(steps),
  ]
  if (found.end) known.over = draw
  return draw
}

/** @param {string} id @param {AbortSignal} signal */
export async function report(id, signal) {
  know(id)
  if (known.over) return known.over
  /** @type {import('./types.js').Report} */
  const found = await ask(`battles/${encodeURIComponent(id)}`, { signal })
  const steps = story(found.messages, found.state)
  const draw = () => [
    head('#/battles', 'Reports', links(found.players)),
    facts(
      found.endedAt ? outcome(found.players, found) : 'Running',
      ['Started ', time(found.startedAt)],
      found.seconds !== null && `Lasted ${span(found.seconds * 1000)}`,
      found.roomId && !found.endedAt && h('a', { href: `#/rooms/${found.roomId}` }, 'Watch live'),
    ),
    found.endedAt && steps.length === 0
      ? nothing('This report has no messages.', 'Messages are added shortly after a battle ends, unless it cannot be replayed.')
      : viewer(steps),
  ]
  if (found.endedAt && steps.length > 0) known.over = draw
  return draw
}

/** @param {Child[]} items */
const facts = (...items) =>
  h(
    'ul',
    { class: 'facts' },
    items.filter(Boolean).map(item => h('li', null, item)),
  )

/**
 * @typedef {{message: Message, state: BattleState, turn: number}} Step
 * @param {Message[]} messages
 * @param {BattleState} now
 * @returns {Step[]}
 */
function story(messages, now) {
  /** @type {BattleState} */
  let state = {}
  const after = messages.map(({ stateDelta }) => (state = stateDelta ? patched(state, stateDelta) : state))
  const last = messages.length - 1
  if (fightersOf(now).length === 0) return messages.map((message, at) => ({ message, state: after[at], turn: 0 }))
  return messages.flatMap((message, at) => {
    if (isQuiet(message) && at !== last) return []
    // Numbers that follow quietly belong to the step before them.
    let until = at
    while (until < last && isQuiet(messages[until + 1])) until += 1
    return [{ message, state: fightersOf(after[until]).length > 0 ? after[until] : now, turn: after[at]?.currentTurn ?? 0 }]
  })
}

/** @param {Step[]} steps */
function viewer(steps) {
  if (steps.length === 0) return nothing('No turns have been played yet.', 'The battle starts when all players are ready.')
  const last = steps.length - 1
  const at = Math.min(chosen.step ?? last, last)
  const { state, turn, message } = steps[at]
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
      fightersOf(state).length > 0
        ? h('div', { class: 'sides card' }, fightersOf(state).map(one))
        : h('details', { class: 'raw' }, h('summary', null, 'State'), h('pre', null, JSON.stringify(state, null, 2))),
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
      h(
        'details',
        { class: 'raw' },
        h('summary', null, `Raw message ${message.sequenceId}`),
        h('pre', null, JSON.stringify(message, null, 2)),
      ),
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
    part.map(({ message, state, turn }, place) => {
      const step = from + place
      const isNew = place === 0 || turn !== part[place - 1].turn
      return [
        isNew && turn > 0 && h('li', { class: 'turn', key: `turn ${turn}` }, `Turn ${turn}`),
        h(
          'li',
          { key: message.sequenceId },
          h(
            'button',
            { type: 'button', 'aria-current': step === at && 'step', class: message.type, onclick: () => (stop(), go(step)) },
            tell(message, state),
          ),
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
