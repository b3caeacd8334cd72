import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { jest, removeSpies } from './jest-globals.mjs';
import { noteAllTimers, noteLongTimers, takeTimerOrigins } from './jest-timer-origins.mjs';

/**
 * A socket takes a few turns to close, and a loop that was stopped ends after its pause, which in KafkaJS takes five seconds. The wait counts
 * polls, so that a stalled machine does not use it up.
 */
const POLLS_MAX = 600;
const POLL_MS = 10;
/** With `-i`, Jest's reporter shares the process and sets short timers. One of so many polls finds none of them. */
const FIRST_POLLS = 30;

/** The globals that fake timers, simulations and specs replace. `process.env` is not listed, since loading views replaces it for good. */
const REPLACEABLE = [
  ...['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval', 'setImmediate', 'Date', 'fetch'].map((name) => [
    globalThis,
    name,
  ]),
  [Date, 'now'],
  [Math, 'random'],
  [performance, 'now'],
];

/** The kinds of the sockets, timers and children that kept the process alive before this file. */
let resources;
let globals;

/** A timer counts as active while its callback runs, so the pause ends in a later turn. */
const pause = () => sleep(POLL_MS).then(nextTurn);

const newResources = () => {
  const active = process.getActiveResourcesInfo();
  for (const kind of resources) if (active.includes(kind)) active.splice(active.indexOf(kind), 1);
  return active;
};

/** Notes how the process looks before its first spec file. */
export const noteCleanProcess = async () => {
  if (globals !== undefined) return;
  noteLongTimers();
  globals = REPLACEABLE.map(([object, name]) => ({ object, name, original: object[name] }));
  // Node opens these at their first use.
  for (const name of ['stdin', 'stdout', 'stderr']) Reflect.get(process, name);
  for (let polls = 0; polls < FIRST_POLLS; polls++) {
    await pause();
    const active = process.getActiveResourcesInfo();
    if (polls === 0 || active.length < resources.length) resources = active;
  }
};

/** Resolves with a phrase for each thing that a spec file has left, and with the place at which each such timer was started. The next file is not blamed for them. */
export const takeLeftovers = async () => {
  const spies = removeSpies();
  const replaced = globals.filter(({ object, name, original }) => object[name] !== original);
  jest.useRealTimers();
  for (const { object, name, original } of replaced) object[name] = original;
  noteAllTimers();
  await nextTurn();
  for (let polls = 0; polls < POLLS_MAX && newResources().length > 0; polls++) await pause();
  const active = newResources();
  resources = process.getActiveResourcesInfo();
  const things = [
    ...spies.map((name) => `a spy on ${name}`),
    ...replaced.map(({ name }) => `a replaced ${name}`),
    ...new Set(active.map((kind) => `an active ${kind}`)),
  ];
  return { things, timerOrigins: takeTimerOrigins() };
};
