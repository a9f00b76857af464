// What the lobby shows: the game, the team, running battles and ratings.

/** @import { Game, RuleSet } from './game.js' */

import { leaderboard, ratings } from '../web/client/client.js'
import { h, show, svg } from '../web/dom.js'
import { label, short } from '../web/game/json.js'
import { brand } from './attention.js'
import { drawCatalogue, titleOfGame } from './catalogue.js'
import { creature } from './creature.js'
import { at } from './dom.js'
import { aboutOf, modeOf, usesCreatures } from './game.js'
import { SERVER } from './server.js'
import { drawTeam, elementOf, known, schemaOf, useSpecies } from './pack.js'
import { profile, tab } from './storage.js'
import { seatsOf } from './terms.js'
import { duration } from './versus.js'
import { named, words } from './words.js'

const LEADERS = 10

/** The game that `leaders` and `rating` belong to. @type {string | undefined} */
let ratedGame
/** @type {{player_id: string, player_name: string, elo_rating: number, wins: number, losses: number}[]} */
let leaders = []
/** @type {{elo_rating: number, rank?: number | null} | undefined} */
let rating

/** @param {Game} game */
export function changeCreatures({ name, species }) {
  useSpecies(species)
  profile.set(`team.${name}`, drawTeam().join(','))
}

/** Returns the player's creatures in a game. `team` has those that were stored without a game. @param {Game} game */
function creaturesOf(game) {
  const stored = () => (profile.get(`team.${game.name}`) ?? profile.get('team'))?.split(',') ?? []
  useSpecies(game.species)
  if (stored().length === 0 || !stored().every(known)) changeCreatures(game)
  return stored().filter(known)
}

/** @param {Game} game */
const teamIndex = game => Math.min(Number(tab.get(`teamIndex.${game.name}`) ?? 0), game.teams.length - 1)

/** The team to play with; undefined in a game without teams. @param {Game} game @returns {any} */
export function teamOf(game) {
  return usesCreatures(game) ? schemaOf(creaturesOf(game)) : (game.teams[teamIndex(game)] ?? undefined)
}

/**
 * The rule sets on offer. A pack with a default of its own needs no built-in ones, and the page's creatures are not
 * enough for the built-in competitive one.
 * @param {Game} game
 */
function ruleSetsOf({ ruleSets, wire }) {
  const offersBuiltIn = wire !== 'battle' && ruleSets.some(({ isBuiltIn, isDefault }) => isBuiltIn && isDefault)
  return ruleSets.filter(({ isBuiltIn, isDefault }) => isDefault || !isBuiltIn || offersBuiltIn)
}

/** @param {Game} game */
export const ruleSetOf = game =>
  ruleSetsOf(game).find(({ id }) => id === tab.get(`ruleSet.${game.name}`)) ??
  game.ruleSets.find(({ isDefault }) => isDefault) ??
  game.ruleSets[0]

/** @param {RuleSet} ruleSet */
function describeClocks({ clocks }) {
  if (!clocks) return ''
  const say = words()
  const span = (/** @type {number} */ time) =>
    time >= 3_600 ? duration(time) : time % 60 === 0 ? say.minutes(time / 60) : say.seconds(time)
  const { total, turn, increment } = clocks
  const parts = [total && say.each(span(total)), total && increment && say.increment(span(increment)), turn && say.perMove(span(turn))]
  return parts.filter(Boolean).join(', ') || say.noClock
}

/** @param {RuleSet} ruleSet */
export const describeMode = ruleSet => [modeOf(ruleSet), describeClocks(ruleSet)].filter(Boolean).join(' · ')

/** Requests the ratings. If that fails, the previous ones stay. @param {Game} game @param {string} [me] */
export async function loadRatings(game, me) {
  const [{ id }, of] = [ruleSetOf(game), { game: game.id }]
  try {
    const [board, own] = await Promise.all([leaderboard(SERVER, id, { ...of, limit: LEADERS }), me ? ratings(SERVER, me, of) : []])
    ratedGame = game.id
    leaders = board.data
    rating = own.find(row => row.rule_set_id === id)
  } catch {}
}

/** @param {Game} game @param {string} id @param {string} title @param {{value: string | number, text: string, selected: boolean}[]} options @param {() => void} changed */
function select(game, id, title, options, changed) {
  const onchange = (/** @type {any} */ { target }) => {
    tab.set(`${id}.${game.name}`, target.value)
    changed()
  }
  return (
    options.length > 1 &&
    h(
      'label',
      { key: `${id} ${game.name}` },
      title,
      h(
        'select',
        { id, class: 'entry', onchange },
        options.map(({ text, ...option }) => h('option', option, text)),
      ),
    )
  )
}

/** @param {Game} game @param {() => void} changed */
export function teamPicker(game, changed) {
  const teams = game.teams.map((team, value) => ({
    value,
    text: aboutOf(game)?.teams[value] || (team === null ? '–' : short(label(team), 60)),
    selected: value === teamIndex(game),
  }))
  return select(game, 'teamIndex', words().team, teams, changed)
}

/** Shows a game's title and icon in the header and in the browser's tab. @param {string} title @param {string} icon A URL. */
function setBrand(title, icon) {
  Object.assign(brand, { title, icon })
  show(at('brand'), title)
  at('logo').hidden = false
  if (at('logo').getAttribute('src') !== icon) at('logo').setAttribute('src', icon)
}

/** @param {string} source */
const imageUrl = source => `data:image/svg+xml,${encodeURIComponent(source)}`

/** Draws the icon of a game that has no cover. @param {string} letter */
function initialIcon(letter) {
  const text = svg('text', { x: 16, y: 23, fill: '#fff', 'font-size': 20, 'font-family': 'sans-serif', 'text-anchor': 'middle' }, letter)
  return new XMLSerializer().serializeToString(
    svg('svg', { viewBox: '0 0 32 32' }, svg('rect', { width: 32, height: 32, rx: 7, fill: '#4456d6' }), text),
  )
}

/** Draws the lobby that lists the games. @param {Game['games']} games */
export function drawGameList(games) {
  const say = words()
  setBrand(say.games, 'icon.svg')
  at('meadow').hidden = at('cover').hidden = at('quick').hidden = true
  show(at('title'), say.games)
  show(at('about'))
  drawCatalogue(games)
}

/**
 * @param {Game} game
 * @param {string | undefined} me
 * @param {{isInvited: boolean, isInRoom: boolean, watch: (battle: string) => void, changed: () => void}} page
 */
export function drawLobby(game, me, { isInvited, isInRoom, watch, changed }) {
  const say = words()
  const hasCreatures = usesCreatures(game)
  const about = aboutOf(game)
  const { min, max } = seatsOf(ruleSetOf(game))
  at('meadow').hidden = !hasCreatures
  at('cover').hidden = hasCreatures
  at('quick').hidden = game.wire !== 'battle'
  if (hasCreatures) {
    setBrand('ServerV2', 'icon.svg')
    show(at('title'), say.welcome)
    show(at('about'), say.about)
    show(
      at('team'),
      creaturesOf(game).map(species =>
        h(
          'li',
          { key: species },
          creature(species, elementOf(species)),
          h('b', null, named(species)),
          h('small', null, named(elementOf(species))),
        ),
      ),
    )
  } else {
    const title = about?.title || titleOfGame(game.name)
    setBrand(title, imageUrl(about?.cover || initialIcon([...title][0])))
    show(at('title'), title)
    show(at('about'), about?.about || (min === 2 && max === 2 ? say.anyGame : say.forPlayers(min, max)))
    show(at('cover'), about?.cover ? h('img', { alt: '', src: imageUrl(about.cover) }) : h('span', { 'aria-hidden': true }, [...title][0]))
  }
  const ruleSets = ruleSetsOf(game).map(it => ({ value: it.id, text: modeOf(it), selected: it.id === ruleSetOf(game).id }))
  // The host of a room has chosen its mode.
  show(
    at('options'),
    !isInRoom && teamPicker(game, changed),
    !isInvited && [
      select(game, 'ruleSet', say.mode, ruleSets, changed),
      ruleSets.length > 1 &&
        h(
          'p',
          { class: 'soft' },
          [describeClocks(ruleSetOf(game)), (min !== 2 || max !== 2) && say.playerRange(min, max)].filter(Boolean).join(' · '),
        ),
      ruleSetOf(game).isCorrespondence && h('p', { class: 'soft' }, say.waitsForYou),
    ],
  )

  const battles = game.battles.filter(({ players }) => players.every(({ id }) => id !== me))
  show(
    at('community'),
    battles.length > 0 &&
      h(
        'section',
        { key: 'live', id: 'live' },
        h('h2', null, say.live),
        h(
          'ul',
          null,
          battles.map(({ id, players }) =>
            h(
              'li',
              { key: id },
              h('span', null, players.map(({ name }) => name).join(' – ')),
              h('button', { type: 'button', onclick: () => watch(id) }, say.watch),
            ),
          ),
        ),
      ),
    ratedGame === game.id &&
      leaders.length > 0 &&
      h(
        'section',
        { key: 'ratings', id: 'ratings' },
        h('h2', null, say.ratings),
        h(
          'ol',
          null,
          leaders.map((row, place) =>
            h(
              'li',
              { class: row.player_id === me ? 'own' : '' },
              h('span', null, `${place + 1}. ${row.player_name}`),
              h('small', { class: 'soft' }, `${row.wins} : ${row.losses}`),
              h('b', null, row.elo_rating),
            ),
          ),
        ),
        rating && h('p', { class: 'soft' }, say.yourRating(rating.elo_rating)),
      ),
  )
}
