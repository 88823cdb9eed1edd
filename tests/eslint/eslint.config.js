import js from "@eslint/js";
import globals from "globals";

export default [
	js.configs.recommended,
	{ rules: { eqeqeq: "error", "no-control-regex": "off" } }, // Keys and values may contain any byte.
	{ files: ["bridge/**", "kv/**"], languageOptions: { globals: globals.browser } },
	{ files: ["tests/**", "packaging/**"], languageOptions: { globals: globals.node } },
];
