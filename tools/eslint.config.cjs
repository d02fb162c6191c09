// ESLint's recommended rules, for modules that run in a browser.
// This file uses CommonJS, because only `require` finds packages through NODE_PATH.
const js = require("@eslint/js");
const globals = require("globals");

module.exports = [js.configs.recommended, { languageOptions: { globals: globals.browser } }];
