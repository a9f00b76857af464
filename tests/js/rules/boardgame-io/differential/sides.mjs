// One match on boardgame.io's server with its React client, and one battle on ours. The last viewer is a spectator.

/** @import { FixedPack } from './fixed.mjs' */

import assert from 'node:assert/strict'

import { Client } from '../../../npm-client.mjs'
import { PATIENT, startServer, UNLIMITED } from '../../../server.mjs'
import { until, within } from '../../../wait.mjs'

/**
 * @typedef {object} Side
 * @property {(viewer: number) => any} props What the viewer's board gets now.
 * @property {() => Promise<unknown>} settle Waits until the server has dealt with all that was sent.
 * @property {(viewer: number) => unknown} disconnect
 * @property {(viewer: number) => unknown} reconnect
 * @property {(viewer: number) => unknown} reload
 * @property {() => unknown} stop
 */

/** @param {FixedPack} pack @returns {Promise<Side>} */
export async function ourSide({ dir, seats, adapter: { Seat, connectionOf, predictorOf, tableOf }, load }) {
  const { url, stop } = await startServer({ ...PATIENT, ...UNLIMITED, PACKS_DIR: dir })
  const predict = predictorOf(load().game)
  /** @param {Client} client */
  async function mount(client) {
    // A spectator's view may be hidden.
    await until('a view', () => client.status.view?.actions || client.status.view?.isHidden)
    const { actions } = await until('the actions', () => players[0].status.view?.actions && players[0].status.view)
    // The test is faster than the server allows refusals and optional choices to be.
    for (const name of ['choose', 'chooseOptional']) {
      const send = client[name].bind(client)
      const attempt = choice => send(choice).then(it => [it], error => (/Wait a/.test(error.details) ? undefined : Promise.reject(error)))
      client[name] = async choice => (await until('an answer', () => attempt(choice)))[0]
    }
    const seat = new Seat(actions, () => connectionOf(client, () => {}), predict, () => {})
    seat.sender.isMounting = false
    client.subscribe(() => queueMicrotask(() => seat.sender.flush()))
    return { client, seat }
  }
  const [spectator, ...players] = await Promise.all(Array.from({ length: seats + 1 }, () => Client.create(url)))
  for (const player of players) await player.join()
  const viewers = (await Promise.all(players.map(mount))).sort((a, b) => a.client.status.seat - b.client.status.seat)
  await spectator.watch(players[0].battle.id)
  viewers.push(await mount(spectator))
  return {
    props(viewer) {
      const { client, seat } = viewers[viewer]
      const table = tableOf(client.status)
      return table ? seat.propsOf(table) : { isHidden: client.status.view?.isHidden }
    },
    settle: () => until('the answers', () => viewers.every(({ seat }) => seat.sender.isIdle)),
    disconnect: viewer => viewers[viewer].client.goOffline(),
    reconnect: viewer => viewers[viewer].client.goOnline(),
    reload: async viewer => (viewers[viewer] = await mount(await viewers[viewer].client.reload())),
    stop: () => (viewers.forEach(({ client }) => client.close()), stop()),
  }
}

/** The exception `spectators`: a view that throws would end the process. A player's shows as a difference. @param {any} game */
function withSafeView(game) {
  function playerView(...args) {
    try {
      return game.playerView(...args)
    } catch {
      return {}
    }
  }
  return game.playerView ? { ...game, playerView } : game
}

/** @param {FixedPack} pack @param {string[]} names @returns {Promise<Side & { state: () => any }>} */
export async function theirSide({ seats, minor, library, load }, names) {
  const { game, options } = load()
  const server = library('server').Server({ games: [withSafeView(game)], origins: true })
  const listen = server.app.listen.bind(server.app)
  server.app.listen = (port, done) => listen(port, '127.0.0.1', done)
  server.app._io.of('game').on('connection', socket => {
    socket.on('settle', done => setImmediate(done))
    const [update] = socket.listeners('update')
    // A move that throws would end the process.
    socket.removeAllListeners('update').on('update', (...args) => update(...args).then(tidy, tidy))
  })
  const running = await server.run(0)
  const url = `http://127.0.0.1:${running.appServer.address().port}`
  async function post(path, body) {
    const response = await fetch(`${url}/games/game/${path}`, { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) })
    assert.ok(response.ok, `boardgame.io's lobby answers ${path} with ${response.status}`)
    return await response.json()
  }
  const match = await post('create', { numPlayers: seats, setupData: options.setupData })
  const [id] = Object.values(match)
  const identities = []
  for (const [seat, playerName] of names.entries()) {
    const playerID = String(seat)
    identities.push({ playerID, credentials: (await post(`${id}/join`, { playerID, playerName })).playerCredentials })
  }
  const multiplayer = library('multiplayer').SocketIO({ server: url, socketOpts: { transports: ['websocket'], forceNew: true } })
  const App = library('react').Client({ game: withSafeView(load().game), board: () => null, multiplayer, numPlayers: seats, debug: false })
  /** Mounts the component as React would. @param {number} viewer */
  async function mount(viewer) {
    const app = Object.assign(new App({ ...App.defaultProps, ...match, ...identities[viewer] }), { forceUpdate() {} })
    app.componentDidMount()
    await until("boardgame.io's state", () => app.client.getState()?.isConnected)
    return app
  }
  const apps = []
  for (let viewer = 0; viewer <= seats; viewer++) apps.push(await mount(viewer))
  const socketOf = app => app.client.transport.socket
  const connected = () => apps.filter(app => socketOf(app).connected)
  const roundTrip = () => within("boardgame.io's answer", Promise.all(connected().map(app => new Promise(done => socketOf(app).emit('settle', done)))))
  const state = () => server.db.fetch(id, { state: true }).state
  /** The exceptions `leftovers` and `undo`: the reducer changes these in place, also in the states that it keeps for undo. */
  function tidy() {
    delete state().plugins.log?.data.metadata
    server.db.setState(id, { ...state(), ctx: structuredClone(state().ctx) })
  }
  tidy()
  return {
    state,
    props: viewer => apps[viewer].render().props.children.props,
    async settle() {
      await roundTrip()
      await roundTrip()
      // The exceptions `log` and `refusal`: these clients have to fetch the server's state again.
      const { log } = server.db.fetch(id, { log: true })
      const isAstray = ({ client }) => minor < 41 || client.log.length < log.length || client.getState()._stateID !== state()._stateID
      for (const { client } of connected().filter(isAstray)) client.transport.updatePlayerID(client.playerID)
      await roundTrip()
    },
    disconnect: viewer => socketOf(apps[viewer]).disconnect(),
    reconnect: viewer => within('a connection', new Promise(done => socketOf(apps[viewer]).once('connect', done).connect())),
    async reload(viewer) {
      apps[viewer].componentWillUnmount()
      apps[viewer] = await mount(viewer)
    },
    stop() {
      for (const app of apps) app.componentWillUnmount()
      server.kill(running)
    },
  }
}
