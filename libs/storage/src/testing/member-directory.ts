import { asNodeId, type NodeId, type Rng } from '#kernel';
import { openDataDirectory, type DataDirectory } from '../directory/data-directory.js';
import type { FileSystem } from '../disk/file-system.js';

/** Opens a data directory that already has a membership, so that no cluster has to be founded. */
export const openMemberDirectory = ({
  nodeId,
  firstVoters = [nodeId],
  level,
  ...place
}: {
  readonly fs: FileSystem;
  readonly directory: string;
  readonly nodeId: number;
  readonly firstVoters?: readonly number[];
  /** The level at which the cluster was founded. Default: that of the first release. */
  readonly level?: number;
  readonly rng?: Rng;
}): DataDirectory => {
  const directory = openDataDirectory(place);
  if (directory.membership === null) {
    const id = asNodeId(nodeId);
    const founders = new Map<string, NodeId>([[directory.directoryId, id]]);
    directory.enter({ nodeId: id, clusterId: 'test', firstVoters: firstVoters.map(asNodeId), founders }, level);
  }
  return directory;
};
