// Writes the tokens of a JSON parser as text without white space. Members keep their order, and
// numbers their spelling. It builds no tree, so its memory doesn't depend on the nesting.
//
// For one thread at a time. The tokens must come in an order that is valid JSON.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <utility>

#include "server/base/json_text.h"

namespace cairn::server {

class CompactJson {
 public:
    // `spelling` is a number, true, false or null.
    void literal(std::string_view spelling) { separated() += spelling; }
    void string(std::string_view text) { append_json_string(text, separated()); }
    void key(std::string_view name) {
        string(name);
        text_ += ':';
    }
    void open(char bracket) {
        separated() += bracket;
        ++depth_;
    }
    void close(char bracket) {
        text_ += bracket;
        --depth_;
    }

    // Whether an object or array has begun and not ended.
    bool is_open() const { return depth_ > 0; }
    std::string take() { return std::exchange(text_, {}); }

 private:
    std::string& separated() {
        if (!text_.empty() && text_.back() != '{' && text_.back() != '[' && text_.back() != ':') {
            text_ += ',';
        }
        return text_;
    }

    std::string text_;
    std::size_t depth_ = 0;
};

}  // namespace cairn::server
