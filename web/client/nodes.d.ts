// biome-ignore-all lint: made by tsc of nodes.js
/** @param {string} url */
export declare const withoutSlash: (url: string) => string;
/** Returns these URLs and their second nodes in the order in which to try them, without final slashes. @param {string | string[]} url */
export declare function nodesOf(url: string | string[]): string[];
/** Notes whether one of `nodesOf` has served a request. @param {string} node @param {boolean} hasServed */
export declare function noteOutcome(node: string, hasServed: boolean): void;
/** Asks a node for another one to fail over to, and resolves to its URL if it names one. @param {string} url */
export declare function askForSecondNode(url: string): Promise<string | undefined>;
/** Learns of a second node before there is a client, which would ask for one itself. @param {string} url */
export declare function findSecondNode(url: string): Promise<void>;
