import { asNodeId, type NodeId } from './brand.js';

/**
 * Each copy of a partition has a name that is never reused: node + 65,536 × n. n is 0 for the first copies, whose names are their nodes'
 * ids, and counts up with each copy that is added to the partition. Raft configurations and messages between copies hold these names, so
 * that a new, empty copy is not mistaken for an earlier copy on the same node.
 */
const NAMES_PER_ADDITION = 65_536;
export const NODE_ID_MAX = NAMES_PER_ADDITION - 1;
/** The most copies that can ever be added to one partition. It keeps names below 2^31. */
export const ADDED_COPIES_MAX = 32_767;

export const copyName = (node: NodeId, added: number): NodeId => asNodeId(node + added * NAMES_PER_ADDITION);

/** Returns the node that holds a copy. NO_NODE maps to NO_NODE. */
export const nodeOfCopy = (name: NodeId): NodeId => asNodeId(name % NAMES_PER_ADDITION);

/** Returns the n of a copy's name: 0 for the first copies. */
export const additionOfCopy = (name: NodeId): number => Math.floor(name / NAMES_PER_ADDITION);
