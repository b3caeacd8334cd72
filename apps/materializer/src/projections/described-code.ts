import { comparablePrintOf, type ProjectionDescription } from '#views';
import type { HostedView } from '../partition/hosted-view.js';

/** Describes the code that these versions run, and the code that has made their states if that is another. A dry run accepts either. */
export const describedCodeOf = (versions: readonly (HostedView | null)[]): Pick<ProjectionDescription, 'code'> => {
  const code = versions.flatMap((version) => {
    if (!version?.definition) return [];
    const { definition, partitions } = version;
    const earlier = partitions.find((each) => each?.codeChange?.earlier)?.codeChange?.earlier;
    const prints = [comparablePrintOf(definition), earlier].filter((print) => print !== undefined);
    return prints.map((print) => ({ id: definition.id, print: JSON.stringify(print) }));
  });
  return code.length === 0 ? {} : { code };
};
