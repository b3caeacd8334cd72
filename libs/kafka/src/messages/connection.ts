import { API_VERSIONS_KEY, api } from '../api.js';
import { array, bytes, int16, int32, int64, nullableString, since, string, struct, tagged } from '../field.js';

const NO_BYTES = Buffer.alloc(0);

export const apiVersions = api({
  key: API_VERSIONS_KEY,
  versions: [0, 4],
  flexibleFrom: 3,
  request: struct({ clientSoftwareName: since(3, string, ''), clientSoftwareVersion: since(3, string, '') }),
  response: struct({
    errorCode: int16,
    apiKeys: array(struct({ apiKey: int16, minVersion: int16, maxVersion: int16 })),
    throttleTimeMs: since(1, int32, 0),
    supportedFeatures: tagged(0, array(struct({ name: string, minVersion: int16, maxVersion: int16 }))),
    finalizedFeaturesEpoch: tagged(1, int64),
    finalizedFeatures: tagged(2, array(struct({ name: string, maxVersion: int16, minVersion: int16 }))),
  }),
});

export const saslHandshake = api({
  key: 17,
  versions: [0, 1],
  flexibleFrom: Infinity,
  request: struct({ mechanism: string }),
  response: struct({ errorCode: int16, mechanisms: array(string) }),
});

export const saslAuthenticate = api({
  key: 36,
  versions: [0, 2],
  flexibleFrom: 2,
  request: struct({ authBytes: bytes }),
  response: struct({
    errorCode: int16,
    errorMessage: nullableString,
    authBytes: since(0, bytes, NO_BYTES),
    sessionLifetimeMs: since(1, int64, 0),
  }),
});
