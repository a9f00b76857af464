// The roles that anybody has through a Supabase project's public key reach none of the tables.

import assert from 'node:assert/strict'
import { test } from 'node:test'

import { checkConfig } from './config-check.mjs'
import { devNode } from './server.mjs'
import { startPostgres } from './services.mjs'

const TABLES = ['players', 'player_stats', 'battle_records', 'email_verification_codes', 'player_elo_ratings']
const ROLES = 'create role anon; create role authenticated; create role service_role bypassrls'
const GRANTED = 'all on tables to anon, authenticated, service_role'

/** @param {import('node:test').TestContext} t @param {{ isEmpty?: boolean }} [options] */
async function startSupabase(t, options) {
  const database = await startPostgres(options)
  const node = devNode(database.env)
  t.after(() => node.kill().then(() => database.server.stop()))
  await database.sql(`${ROLES}; alter default privileges in schema public grant ${GRANTED}`)
  /** @param {string} role */
  async function readableBy(role) {
    const reads = await Promise.allSettled(TABLES.map(table => database.sql(`set role ${role}; select from ${table}`)))
    return TABLES.filter((_, at) => reads[at].status === 'fulfilled')
  }
  const policies = () => database.sql("select count(*) from pg_policy where polname = 'all_read'")
  return { database, node, readableBy, policies }
}

test('new tables are closed to the public key, and open to the service key', async t => {
  const { node, readableBy, policies } = await startSupabase(t, { isEmpty: true })
  await node.start()
  assert.deepEqual([await readableBy('anon'), await readableBy('authenticated'), await readableBy('service_role')], [[], [], TABLES])
  assert.equal(await policies(), '0')
})

test('the tables of 0.6.0 are closed by a node that owns them, and refused by another', async t => {
  const { database, node, readableBy, policies } = await startSupabase(t)
  await database.sql(`grant ${GRANTED.replace('tables', 'all tables in schema public')}; create policy all_read on players for select using (true)`)
  const refusal = /drop policy all_read on public.players; .*revoke all on public.players from anon, authenticated;/
  await assert.rejects(checkConfig(node), refusal)
  await assert.rejects(node.start(), refusal)

  node.env.DATABASE_URL = node.env.DATABASE_URL.replace('game@', 'owner@')
  assert.match(await checkConfig(node), /the next start closes/)
  assert.deepEqual([await readableBy('anon'), await policies()], [TABLES, '1'])
  await node.start()
  assert.deepEqual([await readableBy('anon'), await policies()], [[], '0'])
})

test('adopted tables that the public key reaches are refused unchanged, until the printed SQL has run', async t => {
  const { database, node, readableBy } = await startSupabase(t, { isEmpty: true })
  await database.sql(`create table players (id text primary key, name text not null);
    alter table players enable row level security; create policy anybody on players for update using (true);
    create table player_stats (player_id text primary key, total_battles integer, wins integer, losses integer, draws integer);
    revoke all on player_stats from anon, authenticated; grant select (wins) on player_stats to public;
    create table email_verification_codes (id uuid, expires_at timestamptz); alter table email_verification_codes enable row level security`)
  const sql = 'revoke all on public.player_stats from public; revoke all on public.players from anon, authenticated;'
  for (const attempt of [() => checkConfig(node), () => node.start()]) {
    await assert.rejects(attempt, error => error.message.includes(`owner of the tables: ${sql}`))
  }
  assert.equal(await database.sql("select to_regnamespace('serverv2') is null, has_table_privilege('anon', 'players', 'update')"), 't|t')
  await database.sql(sql)
  await node.start()
  // Row-level security without a policy shows no row.
  assert.deepEqual(await readableBy('anon'), ['email_verification_codes'])
})
