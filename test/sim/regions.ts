import { DISTANCES_MS, REGIONS } from '../support/distances.js';
import type { Owner } from './event-queue.js';
import type { Swarm } from './swarm.js';

export const REGIONS_MAX = REGIONS.length;

/** Of the first nodes, the last ones get one far region each. Nodes that join later go to the regions in turn. */
const indexOf = (id: Owner, { nodes, regions }: Swarm): number => {
  if (id > nodes) return id % regions;
  return Math.max(0, id - (nodes - regions) - 1);
};

/** The region of a machine; empty where all are in one. */
export const regionOf = (id: Owner, swarm: Swarm): string => (swarm.regions === 1 ? '' : REGIONS[indexOf(id, swarm)]);

/** Clients are near to every gateway that they ask. */
export const distanceMs = (from: Owner, to: Owner, swarm: Swarm): number => {
  const isMachine = (owner: Owner): boolean => owner > 0 && owner < CLIENTS_FROM;
  if (swarm.regions === 1 || !isMachine(from) || !isMachine(to)) return 0;
  return DISTANCES_MS[indexOf(from, swarm)][indexOf(to, swarm)];
};

const CLIENTS_FROM = 100;
