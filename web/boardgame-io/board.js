// What the rules know of the sources. The build replaces this file.

export const usesChat = false
export const usesStages = true
export const botsCanMove = true
