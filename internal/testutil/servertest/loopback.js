// Preloaded into a Node server to force every listener onto 127.0.0.1.
const { Server } = require('net');
const original = Server.prototype.listen;

Server.prototype.listen = function (first, ...rest) {
  const done = rest.filter((argument) => typeof argument === 'function');
  const options = first !== null && typeof first === 'object' ? first : { port: first };
  return original.call(this, { ...options, host: '127.0.0.1' }, ...done);
};
