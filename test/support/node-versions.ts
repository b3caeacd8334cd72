import { delimiter, dirname } from 'node:path';

export const THIS_NODE_FOLDER = dirname(process.execPath);
/** The folders of other versions of Node, which TIDELINE_TEST_NODES lists as PATH does. */
export const OTHER_NODE_FOLDERS = process.env['TIDELINE_TEST_NODES']?.split(delimiter).filter(Boolean) ?? [];

/** Lists this Node and the others for `test.each`. A test's name begins with `tag`, which keeps the repetitions out of the ordinary run. */
export const EVERY_NODE = [
  { tag: '', folder: THIS_NODE_FOLDER },
  ...OTHER_NODE_FOLDERS.map((folder) => ({ tag: '[versions] ', folder })),
];
