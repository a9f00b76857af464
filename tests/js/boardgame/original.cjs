// boardgame.io's own server, for the project in the working directory.
//
//   node original.cjs PORT [DIRECTORY for FlatFile | postgres://… with the path of bgio-postgres]

const need = require('node:module').createRequire(`${process.cwd()}/`)
const { FlatFile, Server } = need('boardgame.io/server')

const [port, store, library] = process.argv.slice(2)
const { games, origins } = need('./dist/games.cjs')
const db = library ? new (need(library).PostgresStore)(store, { logging: false }) : store && new FlatFile({ dir: store })
const server = Server({ games, origins, db })

/** @param {string} id */
function stored(id) {
  const { state: { G, ctx, _stateID, _undo } = {}, metadata } = server.db.fetch(id, { state: true, metadata: true })
  return { ctx, metadata, position: JSON.stringify([G, ctx, _stateID, _undo?.length]) }
}

// Nothing is acknowledged, so this event tells when the earlier ones are done, and what the store in memory then holds.
for (const { name = 'default' } of games) {
  server.app._io.of(name).on('connection', socket => {
    socket.on('stored', (id, answer) => setImmediate(() => answer(stored(id))))
  })
}
// Otherwise a move that throws ends the process.
process.on('unhandledRejection', console.error)

const listen = server.app.listen.bind(server.app)
server.app.listen = (port, done) => listen(port, '127.0.0.1', done)
server.run(Number(port), () => console.log('READY'))
