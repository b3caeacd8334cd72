const OPEN_TRANSACTION = 'a transaction is open in';

/** The reasons for which the time of a first topic stands still. Failed reads and the status quote them. */
export const HOLDUPS = {
  outage: (where: string, leftMs: number): string =>
    `${where} has had an outage, and its producers get ${Math.ceil(leftMs / 1000)} s more to repeat their appends`,
  history: (topic: string): string =>
    `old events are being loaded, and this partition of topic ${topic} may still get some. The stream goes on once the load has paused for some seconds`,
  clocks: (topic: string, behindMs: number): string =>
    `the log time of this partition of topic ${topic} is ${Math.ceil(behindMs / 1000)} s behind the events that wait for it, because a node's clock is or was wrong`,
  transaction: (where: string, which: string): string => `${OPEN_TRANSACTION} ${where}: ${which}`,
};

export const namesTransaction = (reason: string): boolean => reason.includes(OPEN_TRANSACTION);
