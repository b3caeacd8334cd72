import type { View } from '#api';

/** The API calls every view that is computed a projection. */
export type ViewKind = 'map' | 'projection' | 'derived' | 'stream';

export const kindOf = ({ kind, derived, stream }: View): ViewKind => (derived ? 'derived' : stream ? 'stream' : kind);
