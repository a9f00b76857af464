// The battle: what happens is shown message by message, then it is the player's turn.

/** @import { BattleClient } from '../web/client/client.js' */
/** @import { Status } from '../web/client/status.js' */
/** @import { Attributes, Child } from '../web/dom.js' */
/** @import { BattleMessage, BattleView, PetView, PlayerSelection, PlayerView, SkillView } from '../web/client/protocol.js' */

import { INITIAL_STATUS } from '../web/client/status.js'
import { h, show } from '../web/dom.js'
import { confirmedButton } from './confirm.js'
import { creature, HUES } from './creature.js'
import { at, move } from './dom.js'
import { showEnd } from './end.js'
import { sentence } from './story.js'
import { absenceOf, newsOf } from './versus.js'
import { named, nameOf, words } from './words.js'

/** How long a message stays before the next one. @type {Partial<Record<BattleMessage['type'], number>>} */
const SHOWN_MS = {
  BATTLE_START: 900,
  SKILL_USE: 800,
  DAMAGE: 900,
  SKILL_MISS: 900,
  SKILL_USE_FAIL: 900,
  PET_SWITCH: 900,
  PET_DEFEATED: 1000,
}
const QUICK = 0.06

/** @type {BattleClient} */
let client
/** @type {Status} */
let status = INITIAL_STATUS
/** What has not been shown yet. @type {Array<{ state: BattleView, message?: BattleMessage }>} */
let queue = []
let playing = false
/** What is shown. @type {BattleView | undefined} */
let state
/** The choice that the player has made in this turn. @type {PlayerSelection | undefined} */
let chosen
/** The line above the choices, in whatever language. */
let news = () => ''
/** What that line says once all messages have been shown. */
let prompt = ''
let quick = false

/** @param {Status<any>} next */
export function update(next) {
  const before = status
  status = next
  const message = status.messages[status.messages.length - 1]
  // Messages that the client has caught up on have no `battleId`, and are not animated.
  const isNew = before.messages !== status.messages && message !== undefined && 'battleId' in message
  if (status.view && (isNew || before.view !== status.view)) queue.push({ state: status.view, message: isNew ? message : undefined })
  // After a reload, the report has the messages of an ended battle.
  if (status.result && status.view && !before.view && !isNew) {
    if (status.lostMessages > 0) log(() => words().lostMessages, 'soft')
    for (const it of status.messages) tell(it, status.view)
  }
  if (status.choices.length > 0 && !status.isSending) chosen = undefined
  if (absenceOf(before) && !absenceOf(status) && !status.result) log(() => words().back(rival()?.name ?? ''))
  if (queue.length > 0 || ['choices', 'isSending', 'result'].some(key => Reflect.get(before, key) !== Reflect.get(status, key))) play()
}

/** Whether turns are shown quickly. @param {boolean} on */
export function hurry(on) {
  quick = on
}

/** Writes everything anew, in the language that was chosen. */
export function rewrite() {
  if (state) showSides(state)
  for (const line of /** @type {Iterable<HTMLElement & { say: () => string }>} */ (at('log').children)) show(line, line.say())
  offer()
}

/** @param {BattleClient<any>} player */
export function begin(player) {
  client = player
  status = INITIAL_STATUS
  queue = []
  state = chosen = undefined
}

/** Shows what waits, one after the other; then lets the player choose. */
async function play() {
  if (playing) return
  playing = true
  for (const button of at('choices').querySelectorAll('[aria-disabled]')) button.setAttribute('aria-disabled', 'true')
  while (queue.length > 0) {
    const [next] = queue.splice(0, 1)
    const { message } = next
    const back = !message && next.state.status === 'On' && !status.result
    showSides(next.state)
    if (back && !isWatching()) log(() => words().resumed)
    if (message) {
      tell(message, next.state)
      animate(message)
      const ms = (SHOWN_MS[message.type] ?? 0) * (quick ? QUICK : 1)
      if (ms > 0 && !document.hidden) await new Promise(resolve => setTimeout(resolve, ms))
    }
  }
  playing = false
  offer()
}

/** @param {BattleMessage} message @param {BattleView} state */
function tell(message, state) {
  if (message.type === 'TURN_START') {
    const { turn } = message.data
    chosen = undefined
    log(() => words().turn(turn), 'heading')
  }
  const say = () => sentence(message, state, client.playerId)
  if (!say()) return
  news = () => say() ?? ''
  log(news, message.type === 'PET_DEFEATED' ? 'loss' : '')
  show(at('said'), news())
}

/** @param {() => string} say */
function log(say, look = '') {
  const line = Object.assign(h('p', { class: look }), { say })
  show(line, say())
  const list = at('log')
  list.append(line)
  list.scrollTop = list.scrollHeight
}

const isWatching = () => at('battle').dataset.role === 'spectator'
/** The player in front. For a spectator, that is the first one. */
const own = () => state?.players?.find(({ id }) => isWatching() || id === client.playerId)
const rival = () => state?.players?.find(player => player !== own())
/** @param {PlayerView} player */
const active = player => /** @type {PetView} */ (player.team.find(({ id }) => id === player.activePet))

/** @param {BattleView} next */
function showSides(next) {
  state = next
  const [mine, theirs] = [own(), rival()]
  if (!mine || !theirs) return
  showSide('.ours', mine, isWatching() ? mine.name : words().you)
  showSide('.theirs', theirs, theirs.name)
}

/** @param {string} place @param {PlayerView} player @param {string} owner */
function showSide(place, player, owner) {
  const side = /** @type {HTMLElement} */ (at('arena').querySelector(place))
  const [pet, say] = [active(player), words()]
  if (side.dataset.pet !== pet.id) {
    side.dataset.pet = pet.id
    side.style.setProperty('--hue', String(HUES[pet.element]))
    const fighter = h('div', { class: 'fighter' }, creature(pet.speciesID, pet.element))
    side.replaceChildren(h('div', { class: 'plate' }), fighter)
    move(
      fighter,
      [
        { transform: 'translateY(-1.5rem)', opacity: 0 },
        { transform: 'none', opacity: 1 },
      ],
      400,
    )
  }
  if (state?.status === 'Ended') side.querySelector('.fighter')?.classList.toggle('fainted', pet.currentHp === 0)
  const marks = pet.marks.map(({ baseId, stack, duration }) =>
    h('span', { class: 'chip' }, `${named(baseId)}${stack > 1 ? ` ×${stack}` : ''}${duration > 0 ? ` (${duration})` : ''}`),
  )
  show(
    /** @type {HTMLElement} */ (side.firstElementChild),
    h('p', { class: 'owner' }, h('span', null, owner), pips(player)),
    h('h2', null, nameOf(pet), h('small', { class: 'soft' }, say.level(pet.level))),
    meter('life', say.life, pet.currentHp, pet.maxHp),
    meter('energy', say.energy, player.rage, player.maxRage),
    h('p', { class: 'marks' }, h('span', { class: 'chip element' }, named(pet.element)), marks),
  )
}

/** @param {string} look @param {string} name @param {number} value @param {number} most */
function meter(look, name, value, most) {
  const part = most > 0 ? value / most : 0
  return h('div', {
    class: `meter ${look}`,
    style: `--part: ${part}`,
    title: name,
    role: 'meter',
    'aria-label': name,
    'aria-valuemin': 0,
    'aria-valuemax': most,
    'aria-valuenow': value,
    'data-state': look === 'life' && (part > 0.5 ? 'good' : part > 0.2 ? 'warn' : 'bad'),
    'data-text': `${value} / ${most}`,
  })
}

/** One dot for each creature of the team. @param {PlayerView} player */
function pips({ team, teamAlives }) {
  const dots = team.map(pet => h('i', { class: pet.isUnknown ? 'unknown' : pet.currentHp <= 0 && 'fainted' }))
  return h('span', { class: 'pips', role: 'img', 'aria-label': `${teamAlives} / ${team.length}` }, dots)
}

/** @param {BattleMessage} message */
function animate({ type, data }) {
  const fighter = (/** @type {string} */ pet) =>
    /** @type {HTMLElement | null} */ (at('arena').querySelector(`[data-pet="${pet}"] .fighter`))
  if (type === 'SKILL_USE') {
    const element = fighter(data.user)
    const ahead = element?.parentElement?.classList.contains('ours') ? 1 : -1
    move(element, [{}, { transform: `translate(${ahead * 1.6}rem, ${ahead * -0.6}rem)`, offset: 0.4 }, {}], 450)
  } else if (type === 'DAMAGE') {
    const element = fighter(data.target)
    move(element, [{}, { transform: 'translateX(-.5rem) rotate(-3deg)' }, { transform: 'translateX(.5rem) rotate(3deg)' }, {}], 350)
    const loss = h('b', { class: data.isCrit ? 'loss critical' : 'loss', 'aria-hidden': 'true' }, `−${data.damage}`)
    element?.parentElement?.append(loss)
    move(
      loss,
      [
        { opacity: 0, transform: 'translateY(.6rem)' },
        { opacity: 1, offset: 0.2 },
        { opacity: 1, offset: 0.7 },
        { opacity: 0, transform: 'translateY(-1.4rem)' },
      ],
      900,
    )
    setTimeout(() => loss.remove(), 900)
  } else if (type === 'PET_DEFEATED') fighter(data.pet)?.classList.add('fainted')
}

/** Shows what the player may do now. */
function offer() {
  const mine = own()
  if (playing) return
  const say = words()
  const { choices, result, players } = status
  if (result) return showEnd(result, client.playerId, players, state ? say.turns(state.currentTurn) : '')
  if (!mine || !state) return
  if (isWatching()) return show(at('said'), (prompt = say.watching))
  const asked = choices.length > 0 && !chosen
  const must = choices.length > 0 && active(mine).currentHp === 0
  prompt = asked ? (must ? say.next : state.currentPhase === 'SWITCH_PHASE' ? say.may : say.choose) : say.wait(rival()?.name ?? '')
  if (state.status !== 'Ended') show(at('prompt'), prompt)
  tick()
  at('log').scrollTop = at('log').scrollHeight
  show(
    at('choices'),
    h('div', { class: 'skills', role: 'group', 'aria-label': say.skills }, (active(mine).skills ?? []).map(skillButton)),
    h(
      'div',
      { class: 'mates', role: 'group', 'aria-label': say.team },
      mine.team.map(pet => petButton(pet, mine)),
    ),
    h('div', { class: 'others' }, otherButtons()),
  )
  // Only the player moves the focus to "Give up", which has no `aria-disabled`.
  const next = /** @type {HTMLElement | null} */ (at('choices').querySelector('[aria-disabled=false]'))
  if (document.activeElement === document.body && state.status === 'On') next?.focus({ preventScroll: true })
}

/**
 * A button that makes one of the choices; without one it can be focused, but does nothing.
 * @param {PlayerSelection | undefined} choice
 * @param {Attributes} attributes
 * @param {Child[]} parts
 */
function choiceButton(choice, attributes, ...parts) {
  const onclick = (/** @type {any} */ { currentTarget }) =>
    choice && currentTarget.getAttribute('aria-disabled') !== 'true' && choose(choice)
  return h('button', { type: 'button', 'aria-disabled': String(!choice || Boolean(chosen)), onclick, ...attributes }, parts)
}

/** @param {SkillView} skill @param {number} at */
function skillButton(skill, at) {
  const say = words()
  const facts = [
    skill.power > 0 ? say.power(skill.power) : say.noDamage,
    skill.multihit !== 1 && say.hits([skill.multihit].flat().join('–')),
    skill.sureHit ? say.sure : `${skill.accuracy} %`,
    skill.priority > 0 && say.first,
  ]
  const isChosen = chosen?.type === 'use-skill' && chosen.skill === skill.id
  return choiceButton(
    status.choices.find(choice => choice.type === 'use-skill' && choice.skill === skill.id),
    { key: at + 1, class: 'skill', style: `--hue: ${HUES[skill.element]}`, 'aria-pressed': isChosen },
    h('kbd', { 'aria-hidden': true }, at + 1),
    h('b', null, named(skill.baseId)),
    h('span', { class: 'cost', title: say.cost(skill.rage), 'aria-label': say.cost(skill.rage) }, skill.rage),
    // Each of them stays in one line.
    h('small', null, facts.flatMap(fact => (fact ? fact.replaceAll(' ', '\u00a0') : [])).join(' · ')),
  )
}

/** @param {PetView} pet @param {PlayerView} mine */
function petButton(pet, mine) {
  const [say, isFighting] = [words(), pet.id === mine.activePet]
  return choiceButton(
    status.choices.find(choice => choice.type === 'switch-pet' && choice.pet === pet.id),
    {
      key: pet.id,
      class: pet.currentHp === 0 ? 'mate fainted' : 'mate',
      style: `--part: ${pet.currentHp / pet.maxHp}`,
      'aria-pressed': chosen?.type === 'switch-pet' && chosen.pet === pet.id,
      'aria-current': isFighting,
    },
    creature(pet.speciesID, pet.element),
    h('b', null, nameOf(pet)),
    h('small', null, pet.currentHp === 0 ? say.fainted : isFighting ? say.fighting : `${pet.currentHp} / ${pet.maxHp}`),
    h('i', { class: 'level', 'aria-hidden': true }),
  )
}

function otherButtons() {
  const [say, pass] = [words(), status.choices.find(({ type }) => type === 'do-nothing')]
  return [
    pass && choiceButton(pass, { key: 'pass' }, state?.currentPhase === 'SWITCH_PHASE' ? say.stay : say.pass),
    confirmedButton(`give up ${status.battle?.id}`, say.surrender, say.really, () => client.surrender().catch(() => {})),
  ]
}

/** @param {PlayerSelection} choice */
function choose(choice) {
  chosen = choice
  // After a failure, the status has the choices again.
  client.choose(choice, status.prompt).catch(() => {})
}

/** Counts down the time that an absent opponent has left. */
export function tick() {
  if (!playing && state && !status.result) show(at('said'), newsOf(status, status.isSending) ?? prompt)
}

/** 1 to 5 use skills, arrows go from button to button. */
addEventListener('keydown', event => {
  if (at('battle').hidden || at('battle').dataset.kind !== 'arena' || event.ctrlKey || event.altKey || event.metaKey) return
  const buttons = /** @type {HTMLElement[]} */ ([...at('choices').querySelectorAll('button')])
  const direction = { ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1] }[event.key]
  if (!direction) return buttons.find(({ dataset }) => /^[1-5]$/.test(event.key) && dataset.key === event.key)?.click()
  if (document.activeElement === at('log')) return
  const [dx, dy] = direction
  const from = document.activeElement?.getBoundingClientRect()
  if (!from || !buttons.includes(/** @type {HTMLElement} */ (document.activeElement))) return buttons[0]?.focus()
  event.preventDefault()
  const ahead = buttons.map(button => {
    const to = button.getBoundingClientRect()
    const [x, y] = [to.x + to.width / 2 - from.x - from.width / 2, to.y + to.height / 2 - from.y - from.height / 2]
    const along = x * dx + y * dy
    return { button, along, cost: along + 3 * Math.abs(x * dy + y * dx) }
  })
  ahead
    .filter(({ along }) => along > 4)
    .sort((a, b) => a.cost - b.cost)[0]
    ?.button.focus()
})
