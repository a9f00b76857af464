// Numbers, times and names as people read them.

import { h } from './dom.js'

// Made once: they are slow to make.
const whole = new Intl.NumberFormat('en', { maximumFractionDigits: 0 })
const precise = new Intl.NumberFormat('en', { maximumFractionDigits: 1 })
const day = new Intl.DateTimeFormat('en-GB', { day: 'numeric', month: 'short' })
const hours = new Intl.DateTimeFormat('en-GB', { hour: '2-digit', minute: '2-digit' })
const seconds = new Intl.DateTimeFormat('en-GB', { hour: '2-digit', minute: '2-digit', second: '2-digit' })

/** @param {number} value */
export const number = value => (value < 10 ? precise : whole).format(value)

/** `3 rooms`, `1 room`. @param {number} value @param {string} one @param {string} [many] */
export const count = (value, one, many = `${one}s`) => `${number(value)} ${value === 1 ? one : many}`

/** How long something takes or is ago: `340 ms`, `12 s`, `3 min 20 s`, `2 h 5 min`; no line breaks in it. @param {number} ms */
export const span = ms => duration(ms).replaceAll(' ', '\u00a0')

/** @param {number} ms */
function duration(ms) {
  if (ms < 1000) return `${Math.max(0, Math.round(ms))} ms`
  const s = Math.floor(ms / 1000)
  const min = Math.floor(s / 60)
  const h = Math.floor(min / 60)
  if (min < 1) return `${s} s`
  if (min < 10 && s % 60) return `${min} min ${s % 60} s`
  if (h < 1) return `${min} min`
  if (h < 48) return min % 60 ? `${h} h ${min % 60} min` : `${h} h`
  return `${Math.floor(h / 24)} days`
}

/** The time on the reader's clock, with the date if that is another day. @param {Date} date @param {boolean} [withSeconds] */
export function clock(date, withSeconds = true) {
  const time = (withSeconds ? seconds : hours).format(date)
  const isToday = date.toDateString() === new Date().toDateString()
  return isToday ? time : `${day.format(date)}, ${time}`
}

/** The same as an element; the time of the log, which is UTC, shows when it is pointed at. @param {string | number} at */
export function time(at) {
  const date = new Date(at)
  return h('time', { datetime: date.toISOString(), title: `${date.toISOString().replace('T', ' ').slice(0, 19)} UTC` }, clock(date))
}

/** `skill_cinder_flick` is shown as `cinder flick`. @param {string} id */
export const plain = id => id.replace(/^(skill|pet|mark)_/, '').replaceAll('_', ' ')

/** A sentence in which `…` marks what is typed. @param {string} text */
export const prose = text => text.split('`').map((part, at) => (at % 2 ? h('code', null, part) : part))

/** `1, 2 and 3`. @param {(string | number)[]} items */
export const list = items => (items.length < 2 ? items.join('') : `${items.slice(0, -1).join(', ')} and ${items[items.length - 1]}`)
