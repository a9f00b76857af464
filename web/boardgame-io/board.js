// What the rules know of the sources. The build replaces this file.

export const usesChat = false
/** The build puts the board's calls here, as JSON. @type {string} */
export const boardCalls = '{}'
export const usesStages = true
export const listsEvents = true
export const botsCanMove = true
