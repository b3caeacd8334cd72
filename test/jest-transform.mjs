import swc from '@swc/jest';

/**
 * Jest runs modules in a `vm` context, where each access to a global such as `Math` takes about 100 ns. Copying the globals into module constants
 * makes CPU-bound tests several times faster. The constants go on the first line, so that line numbers in stack traces stay right.
 */
const GLOBALS = 'Array Buffer Error Infinity JSON Map Math NaN Number Object Promise Set String Uint8Array'.split(' ');

const transformer = swc.createTransformer();

const withConstants = ({ code, ...rest }) => {
  const names = GLOBALS.filter(
    (name) => new RegExp(`\\b${name}\\b`).test(code) && !new RegExp(`^import .*\\b${name}\\b.* from `, 'm').test(code),
  );
  return { ...rest, code: names.length === 0 ? code : `const { ${names.join(', ')} } = globalThis; ${code}` };
};

export default {
  ...transformer,
  process: (...source) => withConstants(transformer.process(...source)),
  processAsync: async (...source) => withConstants(await transformer.processAsync(...source)),
  getCacheKey: (...source) => `${transformer.getCacheKey(...source)}-${GLOBALS.join('-')}`,
};
