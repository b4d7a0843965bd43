// Usage: ioredis.cjs MASTER PREFIX HOST:PORT...
'use strict';

// This is version 5. The package named ioredis is version 6, which BullMQ loads.
const Redis = require('ioredis5');
const write = require('./write.cjs');

write(
  (name, sentinels, login) => {
    const redis = new Redis({
      sentinels,
      name,
      ...(login && { sentinelUsername: login.username, sentinelPassword: login.password, sentinelTLS: login.tls }),
    });
    redis.on('error', (e) => console.error(`${e.name}: ${e.message}`));
    return redis;
  },
  (redis, key, value) => redis.set(key, value),
);
