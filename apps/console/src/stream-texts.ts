import type { View } from '#api';

type Stream = Required<NonNullable<View['stream']>>;

export const handoverText = ({ from, to }: Stream['handover']): string =>
  `version ${to} takes over from version ${from}, which this node still has`;
