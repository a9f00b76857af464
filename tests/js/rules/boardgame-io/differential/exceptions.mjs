// The deliberate differences from boardgame.io. docs/boardgame-io.md has the same list.

/** @typedef {{ minor: number, missedChat: Set<string> }} Context The version of boardgame.io, and the messages from before a reload. */

/**
 * `remove` takes a difference out of copies of the props. The comparison steers clear of those that have none.
 * @type {Record<string, { text: string, remove?: (ours: any, theirs: any, context: Context) => void }>}
 */
export const EXCEPTIONS = {
  spectators: {
    text: 'A [spectator](#spectators) is not told who is disconnected, and gets no board if `playerView` would show a secret.',
    remove(_ours, { playerID, matchData = [] }) {
      for (const player of matchData) if (playerID === null && player.isConnected === false) player.isConnected = true
    },
  },
  seed: {
    text: '`plugins.random` has no data, which would reveal the seed.',
    remove: (_ours, theirs) => void delete theirs.plugins.random.data,
  },
  leftovers: {
    text: "The reducer's working data is left out: `deltalog`, `transients`, each plugin's `api`, and the log's metadata of a refused or undone move.",
    remove(ours, theirs) {
      for (const { plugins } of [ours, theirs]) delete plugins.log?.data.metadata
      for (const name of ['deltalog', 'transients']) delete theirs[name]
      for (const plugin of Object.values(theirs.plugins)) delete plugin.api
    },
  },
  log: {
    text: "`log` is always the server's. boardgame.io's client can lack entries until a reload, and before 0.41 adds its own moves early.",
    remove(ours, theirs, { minor }) {
      if (minor < 41 && theirs.log.length > ours.log.length) theirs.log = theirs.log.filter(it => !it.action.payload.credentials)
    },
  },
  sealed: {
    text: 'With `playerView`, a move is [redacted](#the-log) unless it has `redact: false`.',
    remove(ours, theirs) {
      for (const [at, entry] of theirs.log.entries()) {
        const own = ours.log[at]
        if (own?.action.type !== 'MAKE_MOVE' || entry.redact !== undefined) continue
        if (own.redact) delete own.redact
        else own.action.payload.args ??= entry.action.payload.args
      }
    },
  },
  lobby: {
    text: 'There is no lobby and no debug panel: `credentials` and `debug` are unset, `matchID` is the time of the start, and `reset` does nothing.',
    remove(ours, theirs) {
      for (const name of ['credentials', 'debug']) delete theirs[name]
      for (const name of ['matchID', 'gameID']) if (typeof ours[name] === typeof theirs[name]) theirs[name] = ours[name]
    },
  },
  versions: {
    text: 'Every version gets `matchID` and `matchData`, their earlier names `gameID` and `gameMetadata`, the chat, and who is connected.',
    remove(ours, theirs) {
      for (const name of ['matchID', 'matchData', 'gameID', 'gameMetadata', 'chatMessages', 'sendChatMessage']) if (!theirs[name]) delete ours[name]
      const [own, other] = [ours, theirs].map(it => it.matchData ?? it.gameMetadata ?? [])
      if (other.every(it => !('isConnected' in it))) for (const player of own) delete player.isConnected
    },
  },
  events: {
    text: '`events` has only [what a player can call](#events-and-undo).',
    remove(ours, theirs) {
      if (!ours.events?.endGame) delete theirs.events.endGame
    },
  },
  chat: {
    text: 'Chat messages are numbered, outlast a reload, and do not reach spectators.',
    remove(ours, theirs, { missedChat }) {
      if (!theirs.chatMessages || !ours.chatMessages) return
      ours.chatMessages = ours.chatMessages.filter(({ id }) => !missedChat.has(id))
      theirs.chatMessages = theirs.playerID === null ? [] : theirs.chatMessages.map((it, at) => ({ ...it, id: ours.chatMessages[at]?.id }))
    },
  },
  refusal: { text: 'A move that the board has shown is taken back if the server refuses it, and those made on top of it are outdated.' },
  undo: { text: "Undo restores all of `ctx`. With its storage in memory, boardgame.io keeps a move's changes to the stages." },
  reveals: { text: 'A move that has shown something hidden or random [cannot be undone](#events-and-undo).' },
  throws: { text: 'A move that throws in the browser is still sent.' },
  prediction: { text: 'A move does not show at once if it calls `Math.random`, or follows one in the same handler that does not.' },
  handler: { text: 'Moves from one handler, or from timers and effects, do not outdate each other. Those that a board makes when it first appears are never outdated.' },
  end: { text: 'The end closes the battle: the chat goes on for an hour but is not stored, `matchData` stays as it is, and a reload leaves the board. After a surrender or a loss on time, `isActive` is false and `ctx.gameover` stays unset.' },
  limits: { text: 'Moves, undo, `log` and the chat have [limits](#limits).' },
}
