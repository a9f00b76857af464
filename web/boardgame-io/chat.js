// Turns the texts of the chat, during a battle and after it, into the messages that a board gets.

/** @import { ChatMessage } from './index.js' */

/** A board sends JSON, and the plain controls send text. @param {string} text */
function payloadOf(text) {
  try {
    // This drops what a view could not hold, such as 1e999.
    return JSON.parse(JSON.stringify(JSON.parse(text)))
  } catch {
    return text
  }
}

/** @param {ChatMessage[]} earlier @param {number} seat @param {string} text @returns {ChatMessage} */
export const messageOf = (earlier, seat, text) => ({
  id: String(Number(earlier[earlier.length - 1]?.id ?? 0) + 1),
  sender: String(seat),
  payload: payloadOf(text),
})
