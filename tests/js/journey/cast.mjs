// The players of every journey. A tab has its player's name, and the player's second tab has a `2` after it.

/**
 * @typedef {object} Role
 * @property {boolean} isLegacy
 * @property {number} node the node that the player connects to first
 * @property {string} transport
 * @property {number} level the hasty packs reject level 100
 */

/** @type {Record<string, Role>} */
export const CAST = {
  ann: { isLegacy: false, node: 1, transport: 'websocket', level: 99 },
  bob: { isLegacy: false, node: 2, transport: 'websocket', level: 99 },
  cy: { isLegacy: false, node: 3, transport: 'polling', level: 99 },
  dee: { isLegacy: false, node: 1, transport: 'websocket', level: 100 },
  eve: { isLegacy: false, node: 2, transport: 'websocket', level: 99 },
  lee: { isLegacy: true, node: 3, transport: 'websocket', level: 99 },
  lou: { isLegacy: true, node: 2, transport: 'websocket', level: 100 },
}

/** @param {string} tab */
export const ownerOf = tab => tab.replace(/2$/, '')
