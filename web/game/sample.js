// Random answers to forms, for the page's bot.

/** @import { Schema } from './form.js' */
/** @import { Json } from './json.js' */

/** The range of a number, and of a length, if the schema leaves it open. */
const RANGE = 100
const LENGTH_RANGE = 12

/** @param {number} least @param {number} most */
const between = (least, most) => least + Math.floor(Math.random() * (most - least + 1))

/** @template Item @param {Item[]} items */
export const pick = items => items[between(0, items.length - 1)]

const length = (least = 0, most = Number.POSITIVE_INFINITY) => between(least, Math.min(most, least + LENGTH_RANGE))

/** A value that fits the schema, except that unique items may be too few. @param {Schema} schema @returns {Json} */
export function sample(schema) {
  if (schema.const !== undefined) return schema.const
  if (schema.enum) return pick(schema.enum)
  if (schema.examples?.length && Math.random() < 0.8) return pick(schema.examples)
  if (schema.default !== undefined && Math.random() < 0.2) return schema.default
  const least = schema.minimum ?? Math.min(0, (schema.maximum ?? RANGE) - RANGE)
  const most = schema.maximum ?? least + RANGE
  const step = schema.multipleOf ?? 1
  switch (schema.type) {
    case 'integer':
      return step * between(Math.ceil(least / step), Math.floor(most / step))
    case 'number':
      return least + Math.random() * (most - least)
    case 'string':
      return Array.from({ length: length(schema.minLength, schema.maxLength) }, () => pick([...'abcdefghijklmnopqrstuvwxyz'])).join('')
    case 'array': {
      const wanted = length(schema.minItems, schema.maxItems)
      const items = Array.from({ length: schema.uniqueItems ? wanted * 20 : wanted }, () => sample(schema.items ?? {}))
      return schema.uniqueItems ? [...new Map(items.map(item => [JSON.stringify(item), item])).values()].slice(0, wanted) : items
    }
    case 'object':
      return Object.fromEntries(Object.entries(schema.properties ?? {}).map(([name, part]) => [name, sample(part)]))
    default:
      return Math.random() < 0.5
  }
}
