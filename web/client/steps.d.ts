// biome-ignore-all lint: made by tsc of steps.js
import type { BattleStep } from './protocol.js';
/** @import { BattleStep, ClockSnapshot } from './protocol.js' */
/** Unpacks the steps of one socket. Their clocks build on those of the step before. */
export declare class StepReader {
    #private;
    /** Returns the name and the arguments of each event that a step stands for. @param {BattleStep} step @returns {[string, any[]][]} */
    eventsOf({ messages, clocks, timestamp }: BattleStep): [string, any[]][];
}
