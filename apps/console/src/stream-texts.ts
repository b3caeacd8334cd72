import type { View } from '#api';

type Stream = Required<NonNullable<View['stream']>>;

export const STREAM_PREFIX = /^stream\./;

export const handoverText = ({ from, to }: Stream['handover']): string =>
  `version ${to} takes over from version ${from}, which this node still has`;

export const lateText = ({ partition, offset, key }: Stream['lastLate'], topic: string): string =>
  `the last one is at ${partition}:${offset} of topic ${topic}${key === null ? '' : `, with key ${JSON.stringify(key)}`}`;

export const inputText = ({ stream }: Stream['waitsFor']): string => stream ?? 'another stream';

export const waitText = ({ partition, seconds, reason }: Stream['waitsFor']): string =>
  `partition ${partition}, for ${seconds} s${reason && `: ${reason}`}`;
