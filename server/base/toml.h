// toml++ as this program configures it. Every file must include it through this header.
#pragma once

#define TOML_EXCEPTIONS 0
// This includes the syntax of TOML 1.1.
#define TOML_ENABLE_UNRELEASED_FEATURES 1
// Some of the parser's assertions fail on invalid text, just before it reports the error.
#define TOML_ASSERT(condition) static_cast<void>(0)

#include <toml++/toml.h>  // IWYU pragma: export
