// What the page says, in English and Chinese.

/** @import { PetView } from '../web/client/protocol.js' */

import { CHINESE } from './names.js'

const ENGLISH = {
  title: 'Battle',
  welcome: 'Play a friendly battle',
  about: 'Three creatures a side. Each turn, both players choose a move, then the moves play out.',
  name: 'Your name',
  guest: (/** @type {number} */ number) => `Guest ${number}`,
  find: 'Find an opponent',
  bot: 'Play against a bot',
  others: 'Change team',
  anyGame: 'A game for two. Play against a friend, a bot or anyone who is online.',
  invite: 'Invite a friend',
  invited: 'A friend has invited you to play.',
  accept: 'Join the game',
  watch: 'Watch',
  sendLink: 'Send this link to a friend',
  link: 'Invitation link',
  copy: 'Copy link',
  copied: 'Copied',
  leave: 'Leave',
  roomGone: 'This invitation is no longer valid. Ask your friend for a new link.',
  roomClosed: 'The room has closed.',
  roomBusy: 'Your friends are in the middle of a battle.',
  joinLater: 'You will join them as soon as it is over.',
  seatsTaken: 'Both seats are taken. You will watch the next battle.',
  sit: 'Take the free seat',
  watchNext: 'Stay here to watch the next battle.',
  rivalLeft: 'Your opponent has left.',
  wantsRematch: (/** @type {string} */ player) => `${player} wants to play again.`,
  cannotWatch: 'That battle is over, or has too many spectators.',
  waitForBattle: 'Waiting for the battle to start…',
  watcher: (/** @type {string} */ player) => `${player} (watching)`,
  watching: 'You are watching.',
  stop: 'Stop watching',
  live: 'Playing now',
  ratings: 'Ratings',
  yourRating: (/** @type {number} */ rating) => `Your rating: ${rating}`,
  mode: 'Mode',
  casual: 'Casual',
  competitive: 'Competitive',
  yourTurn: 'Your turn',
  seat: (/** @type {number} */ seat) => `seat ${seat}`,
  winner: (/** @type {string} */ player) => `${player} has won`,
  notAllowed: 'That choice is not possible now.',
  search: (/** @type {number} */ count) => `Search ${count} choices`,
  lookFailed: (/** @type {string} */ why) => `This game’s look failed, so you see the plain view. ${why}`,
  send: 'Send',
  add: 'Add',
  remove: 'Remove',
  counts: (/** @type {number} */ players, /** @type {number} */ waiting) => `${players} online, ${waiting} waiting for an opponent`,
  looking: 'Looking for an opponent…',
  friend: 'No opponent yet? Open this page in another window, or play against a bot.',
  cancel: 'Stop looking',
  botName: 'Robin the bot',
  connecting: 'Connecting…',
  online: 'Connected',
  lost: 'Connection lost, reconnecting…',
  closed: 'Not connected',
  ended: 'The server has ended this session. Play again whenever you like.',
  otherPack: 'This server uses a different pack and does not accept this page’s creatures.',
  failed: (/** @type {string} */ why) => `Something went wrong: ${why}`,
  quick: 'Quick turns',
  language: '中文',
  you: 'You',
  yours: (/** @type {string} */ pet) => `Your ${pet}`,
  theirs: (/** @type {string} */ player, /** @type {string} */ pet) => `${player}’s ${pet}`,
  level: (/** @type {number} */ level) => `Level ${level}`,
  life: 'HP',
  energy: 'Energy',
  choose: 'What will you do?',
  next: 'Choose your next creature.',
  may: 'You may switch now.',
  wait: (/** @type {string} */ player) => `Waiting for ${player}…`,
  away: (/** @type {string} */ player, /** @type {number} */ seconds) => `${player} is disconnected and has ${seconds} seconds to reconnect.`,
  back: (/** @type {string} */ player) => `${player} is back.`,
  resumed: 'You are back in your battle.',
  seconds: (/** @type {number} */ seconds) => `${seconds} seconds left`,
  skills: 'Skills',
  team: 'Your team',
  power: (/** @type {number} */ power) => `Power ${power}`,
  hits: (/** @type {string} */ hits) => `${hits} hits`,
  sure: 'never misses',
  first: 'goes first',
  noDamage: 'no damage',
  cost: (/** @type {number} */ rage) => `costs ${rage} energy`,
  fainted: 'fainted',
  fighting: 'fighting',
  stay: 'Stay',
  pass: 'Skip turn',
  surrender: 'Give up',
  really: 'Really give up?',
  again: 'Play again',
  home: 'Back to the start',
  won: 'You have won!',
  beaten: 'You have lost',
  draw: 'No winner',
  over: 'The battle is over',
  turns: (/** @type {number} */ turns) => `after ${turns} ${turns === 1 ? 'turn' : 'turns'}`,
  missed: 'It ended while you were disconnected.',
  calledOff: 'The battle was called off.',
  lastBattle: (/** @type {string} */ result) => `Your last battle: ${result}`,
  gaveUp: (/** @type {string} */ player) => `${player} gave up.`,
  youGaveUp: 'You gave up.',
  tooSlow: 'Time ran out.',
  stayedAway: (/** @type {string} */ player) => `${player} did not reconnect in time.`,
  log: 'Battle log',
  begin: (/** @type {string} */ player) => `The battle against ${player} begins.`,
  turn: (/** @type {number} */ turn) => `Turn ${turn}`,
  uses: (/** @type {string} */ pet, /** @type {string} */ skill) => `${pet} uses ${skill}.`,
  aSkill: 'a skill',
  hurt: (/** @type {string} */ pet, /** @type {number} */ damage) => `${pet} loses ${damage} HP.`,
  strong: 'Very effective!',
  weak: 'Not very effective.',
  critical: 'A critical hit!',
  misses: (/** @type {string} */ pet) => `${pet} avoids the attack.`,
  tired: (/** @type {string} */ pet, /** @type {string} */ skill) => `${pet} does not have enough energy for ${skill}.`,
  late: (/** @type {string} */ pet) => `${pet} has no target left.`,
  faints: (/** @type {string} */ pet) => `${pet} faints.`,
  sends: (/** @type {string} */ player, /** @type {string} */ pet) => `${player} sends out ${pet}.`,
  youSend: (/** @type {string} */ pet) => `You send out ${pet}.`,
}

/** A name within Chinese text, apart from it if it is Latin. */
function spaced(/** @type {string} */ name, within = false) {
  const latin = (/** @type {string | undefined} */ letter) => (letter && letter < '\u2e80' ? ' ' : '')
  return `${within ? latin(name[0]) : ''}${name}${latin(name.at(-1))}`
}

/** @type {typeof ENGLISH} */
const IN_CHINESE = {
  title: '对战',
  welcome: '来一场友好的对战',
  about: '双方各有三只精灵。每回合两人同时选择，然后见分晓。',
  name: '你的名字',
  guest: number => `游客 ${number}`,
  find: '寻找对手',
  bot: '与机器人对战',
  others: '换一队精灵',
  anyGame: '双人游戏。可以和朋友、机器人或在线玩家对战。',
  invite: '邀请朋友',
  invited: '朋友邀请你来一局。',
  accept: '加入游戏',
  watch: '观战',
  sendLink: '把这个链接发给朋友',
  link: '邀请链接',
  copy: '复制链接',
  copied: '已复制',
  leave: '离开',
  roomGone: '这个邀请已失效，请向朋友要一个新链接。',
  roomClosed: '房间已关闭。',
  roomBusy: '你的朋友正在对战。',
  joinLater: '对战一结束，你就会加入房间。',
  seatsTaken: '座位已满，你将观看下一场对战。',
  sit: '加入对战',
  watchNext: '留在这里即可观看下一场对战。',
  rivalLeft: '对手已离开。',
  wantsRematch: player => `${spaced(player)}想再来一局。`,
  cannotWatch: '这场对战已结束，或观战人数已满。',
  waitForBattle: '等待对战开始…',
  watcher: player => `${player}（观战）`,
  watching: '你正在观战。',
  stop: '停止观战',
  live: '正在进行',
  ratings: '积分榜',
  yourRating: rating => `你的积分：${rating}`,
  mode: '模式',
  casual: '休闲',
  competitive: '竞技',
  yourTurn: '轮到你了',
  seat: seat => `座位 ${seat}`,
  winner: player => `${player} 获胜`,
  notAllowed: '现在不能这样选择。',
  search: count => `在 ${count} 个选项中搜索`,
  lookFailed: why => `游戏界面出错，现在显示简易视图。${why}`,
  send: '提交',
  add: '添加',
  remove: '移除',
  counts: (players, waiting) => `${players} 人在线，${waiting} 人等待对手`,
  looking: '正在寻找对手…',
  friend: '没有人？在另一个窗口打开本页，或者让机器人陪你玩。',
  cancel: '停止寻找',
  botName: '机器人小罗',
  connecting: '正在连接…',
  online: '已连接',
  lost: '连接中断，正在寻找服务器…',
  closed: '未连接',
  ended: '服务器结束了这次会话。随时可以再来一局。',
  otherPack: '这个服务器使用的精灵，本页并不认识。',
  failed: why => `出错了：${why}`,
  quick: '快速回合',
  language: 'English',
  you: '你',
  yours: pet => `你的${pet}`,
  theirs: (player, pet) => `${spaced(player)}的${pet}`,
  level: level => `${level} 级`,
  life: '生命',
  energy: '怒气',
  choose: '你要怎么做？',
  next: '下一个派谁上场？',
  may: '现在可以换精灵。',
  wait: player => `等待${spaced(player, true)}…`,
  away: (player, seconds) => `${spaced(player)}断线了，还有 ${seconds} 秒可以回来。`,
  back: player => `${spaced(player)}回来了。`,
  resumed: '你回到了对战中。',
  seconds: seconds => `还剩 ${seconds} 秒`,
  skills: '技能',
  team: '你的队伍',
  power: power => `威力 ${power}`,
  hits: hits => `${hits} 连击`,
  sure: '必中',
  first: '先手',
  noDamage: '无伤害',
  cost: rage => `消耗 ${rage} 怒气`,
  fainted: '已倒下',
  fighting: '场上',
  stay: '不换',
  pass: '等一回合',
  surrender: '认输',
  really: '真的认输？',
  again: '再来一局',
  home: '回到开始',
  won: '你赢了！',
  beaten: '你输了',
  draw: '平局',
  over: '对战结束',
  turns: turns => `共 ${turns} 回合`,
  missed: '对战在你离开时结束了。',
  calledOff: '对战已取消。',
  lastBattle: result => `上一局：${result}`,
  gaveUp: player => `${spaced(player)}认输了。`,
  youGaveUp: '你认输了。',
  stayedAway: player => `${spaced(player)}没有及时重新连接。`,
  tooSlow: '时间用完了。',
  log: '战况',
  begin: player => `与${spaced(player, true)}的对战开始了。`,
  turn: turn => `第 ${turn} 回合`,
  uses: (pet, skill) => `${pet}使用了${skill}。`,
  aSkill: '技能',
  hurt: (pet, damage) => `${pet}失去 ${damage} 点生命。`,
  strong: '效果拔群！',
  weak: '效果不佳。',
  critical: '会心一击！',
  misses: pet => `没有打中${pet}。`,
  tired: (pet, skill) => `${pet}怒气不足，无法使用${skill}。`,
  late: pet => `${pet}没有可以攻击的目标了。`,
  faints: pet => `${pet}倒下了。`,
  sends: (player, pet) => `${spaced(player)}派出了${pet}。`,
  youSend: pet => `你派出了${pet}。`,
}

const KEY = 'play.language'

let chinese = (localStorage.getItem(KEY) ?? navigator.language).startsWith('zh')

/** The texts of the language that was chosen. */
export const words = () => (chinese ? IN_CHINESE : ENGLISH)

/** The tag of the language that was chosen. */
export const language = () => (chinese ? 'zh' : 'en')

/** Goes on in the other language. */
export function switchLanguage() {
  chinese = !chinese
  localStorage.setItem(KEY, chinese ? 'zh' : 'en')
}

/** Puts the fixed texts of the page in their places. */
export function translate() {
  document.documentElement.lang = language()
  document.title = `${words().title} · ServerV2`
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
  return bare.split('_').map((word, at) => (at > 0 && /^(at|of|the|without)$/.test(word) ? word : capital(word))).join(' ')
}

/** What a creature is called: by its owner, or as its species. @param {PetView} pet */
export function nameOf({ name, speciesID }) {
  return speciesID.slice('pet_'.length) === name.toLowerCase() ? named(speciesID) : name
}
