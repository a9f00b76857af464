// biome-ignore-all lint: made by tsc of error.js
/** Error thrown when the server rejects a request or the client is closed. */
export declare class BattleError extends Error {
    code: string;
    details: string;
    retryAfter: number | undefined;
    name: string;
    /**
     * @param {string} what The request that failed.
     * @param {string} code The machine-readable error code.
     * @param {string} [details]
     * @param {number} [retryAfter] With `CLUSTER_BUSY`, the seconds after which to try again.
     */
    constructor(what: string, code: string, details?: string, retryAfter?: number);
}
/** @param {unknown} error @param {string} code */
export declare const hasCode: (error: unknown, code: string) => boolean;
