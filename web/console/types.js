// What the server answers under `api/v1/`, for the type checker. There is nothing here at run time.

/**
 * @typedef {{role: 'viewer' | 'operator', name: string, until: string | null, node: number, version: string, cluster: string}} Me
 *
 * @typedef {object} ClusterNode
 * @property {number} node
 * @property {string | null} name
 * @property {'leader' | 'voter' | 'learner'} role
 * @property {'live' | 'draining' | 'gone' | 'new'} state
 * @property {string} address
 * @property {number | null} heardMs how long ago the leader heard it
 * @property {number | null} behind log entries that it lacks
 * @property {number} level
 * @property {'healthy' | 'unhealthy' | 'stopping' | null} health
 * @property {number | null} connections
 * @property {number | null} connectionsMax
 * @property {number | null} load percent of its capacity
 * @property {{freeBytes: number, totalBytes: number, reserveBytes: number, isLow: boolean} | null} disk
 * @property {number} homeRooms
 * @property {string | null} console address of its console, if that accepts the token
 *
 * @typedef {{name: 'redis' | 'database' | 'mirror', state: 'off' | 'up' | 'away' | 'refuses', text: string}} Service
 *
 * @typedef {{id: string, pack: string, isDefault: boolean, isRetired: boolean, rooms: number, tickets: number}} Game
 *
 * @typedef {object} Overview
 * @property {string} at
 * @property {number} seenBy whose view it is: the leader's, where it can be asked
 * @property {number | null} leader
 * @property {number} term
 * @property {number} committed
 * @property {number} level
 * @property {boolean} isJoint
 * @property {string[]} waitsFor
 * @property {ClusterNode[]} nodes
 * @property {{node: number, others: number[], state: string, isUrgent: boolean, details: string, steps: string[]}[]} warnings the urgent ones first; with `others`, no node is known to be wrong
 * @property {{connected: number, disconnected: number, openGuests: number | null}} players
 * @property {{waiting: number, active: number, ended: number}} rooms
 * @property {{size: number, averageWaitMs: number}} queue
 * @property {Game[]} games a retired one only while it has battles
 * @property {number} matches stored matches of boardgame.io games
 * @property {Service[]} services
 * @property {number[]} erasures changes when an erasure begins or ends
 *
 * @typedef {object} Ticket
 * @property {string} playerId
 * @property {string} playerName
 * @property {string} sessionId
 * @property {string} game
 * @property {string | null} ruleSetId
 * @property {number | null} rating
 * @property {number | null} node
 * @property {number} waitedMs
 * @property {'waiting' | 'suspended'} state
 * @property {string} why
 *
 * @typedef {{playerId: string, playerName: string, state: 'here' | 'lost' | 'away' | 'gone', node: number | null, graceMs: number | null}} Seat
 *
 * @typedef {object} Room
 * @property {string} roomId
 * @property {string} game
 * @property {'waiting' | 'active' | 'ended'} state
 * @property {number} home
 * @property {string} pack
 * @property {number} inputs
 * @property {string} startedAt
 * @property {Seat[]} players
 * @property {End | null} end
 *
 * @typedef {object} BattleRow
 * @property {string} battleId
 * @property {string} game
 * @property {string | null} roomId
 * @property {{playerId: string, playerName: string}[]} players
 * @property {string} startedAt
 * @property {string | null} endedAt
 * @property {number | null} seconds
 * @property {string | null} winner
 * @property {End['places']} [places]
 * @property {End} [result]
 * @property {string} reason `running` until it ends
 *
 * @typedef {{type: string, sequenceId: number, data: Record<string, any>, stateDelta?: any}} Message
 * @typedef {{id: string, name: string, speciesID: string, element: string, level: number, currentHp: number, maxHp: number}} Pet
 * @typedef {{id: string, name: string, rage: number, maxRage: number, activePet: string, team: Pet[]}} Fighter
 * @typedef {{status?: string, currentPhase?: string, currentTurn?: number, players?: Fighter[], $record?: Calls}} BattleState
 * @typedef {{seat: number, choose?: any, timeout?: true, leave?: true, reason?: string}} Call a step of scripted rules
 * @typedef {{steps?: Call[], players?: {id: string}[], rule_set?: {sides?: number[][]}}} Calls
 * @typedef {Room & {messages: Message[], stateNow: BattleState}} WholeRoom
 * @typedef {BattleRow & {messages: Message[], state: BattleState, withoutMessages?: string}} Report
 *
 * @typedef {{playerId: string, playerName: string, isOnline: boolean, battles: number | null, wins: number | null}} PlayerRow
 *
 * @typedef {object} Player
 * @property {string} playerId
 * @property {string} playerName
 * @property {boolean} isRegistered
 * @property {string | null} [externalId]
 * @property {{roomId: string, game: string, ruleSetId: string, opponentName: string, players?: {id: string, name: string}[], isYourTurn: boolean, msLeft: number | null}[]} [correspondence]
 * @property {{sessionId: string, node: number, address: string, since: string, isProven: boolean}[]} sessions
 * @property {string | null} roomId
 * @property {{game: string, waitedMs: number} | null} ticket
 * @property {{battles: number, wins: number, losses: number, draws: number} | null} stats
 * @property {{game: string, ruleSetId: string, rating: number, rank: number, battles: number, wins: number}[]} ratings the best first
 * @property {{playerId: string, playerName: string}[]} blocked whom the player does not want to meet
 * @property {{by: string, reason: string, until: string | null} | null} ban
 * @property {{battleId: string, game: string, opponents: string[], partners: string[], result: 'won' | 'lost' | 'draw' | 'open' | 'abandoned', startedAt: string}[]} battles
 *
 * @typedef {object} Sample
 * @property {number} at
 * @property {number} players
 * @property {number} queue
 * @property {number} rooms
 * @property {number} sockets
 * @property {number} load
 * @property {number} commands
 * @property {number} answerMs
 * @property {number} syncMs how long the log waits for the disk
 *
 * @typedef {{at: string, kind: 'leader' | 'election' | 'node' | 'warning' | 'service' | 'operator' | 'delivery', isBad: boolean, text: string}} Happening
 * @typedef {{everyMs: number, samples: Sample[], events: Happening[]}} Past
 */

/**
 * @typedef {object} End
 * @property {string | null} winner
 * @property {string | null} reason
 * @property {{playerId: string, place: number, result: string}[]} [places]
 * @property {{status: string}[]} [seats]
 * @property {string[][]} [sides]
 */

export {}
