// biome-ignore-all lint: made by tsc of prompts.js
import type { Message } from './api.js';
import type { BattleStep } from './protocol.js';
import type { Prompt, State } from './state.js';
/** Begins a new decision, which outdates the requests of the one before. @param {State} state @param {Partial<Prompt>} [fields] */
export declare const nextDecision: (state: State, fields?: Partial<Prompt>) => State;
/** Whether this decision is the current one, and its choices are not known yet. @param {State} state @param {number} decision */
export declare const awaitsOffer: ({ prompt }: State, decision: number) => boolean;
/** Whether this choice has been offered in this battle. @param {State} state @param {string} text The choice as JSON. */
export declare const wasOffered: ({ prompt }: State, text: string) => boolean;
/** Fetches the choices again if this message may have changed them. @param {State} state @param {Message} message */
export declare function promptAfter(state: State, { type, data }: Message): State;
/** The transitions for the server's events about the player's choices. */
export declare const promptEvents: {
    /** It follows the step's messages. Its choices answer their fetch, if the client has applied them. @param {State} state @param {BattleStep} step */
    battleStep(state: State, { messages, choices, prompt, optional }: BattleStep): State;
};
export declare const promptTransitions: {
    /** The messages that were buffered during a sync have been applied. @param {State} state */
    caughtUp(state: State): State;
    /**
     * The server has listed the choices.
     * @param {State} state
     * @param {{ decision: number, entries: any[], optional?: unknown[], serverPrompt?: number, isSamePrompt: boolean }} answer
     */
    offered(state: State, { decision, entries, serverPrompt, isSamePrompt, ...answer }: {
        decision: number;
        entries: any[];
        optional?: unknown[];
        serverPrompt?: number;
        isSamePrompt: boolean;
    }): State;
    /** A choice is being sent. Choices that are being fetched are from before it. @param {State} state */
    choosing(state: State): State;
    /**
     * The request for a choice among these entries is over.
     * @param {State} state
     * @param {{ entries?: any[], refusal?: { text: string, isLate: boolean } }} outcome
     */
    chosen(state: State, { entries, refusal }: {
        entries?: any[];
        refusal?: {
            text: string;
            isLate: boolean;
        };
    }): State;
};
