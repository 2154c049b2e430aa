// An HTTP request as a plain value, and the syntax of its headers.
//
// A session owns it on its gateway thread. Its views point into the session's buffer and are valid
// until the response is made.
#pragma once

#include <algorithm>
#include <bitset>
#include <cstddef>
#include <initializer_list>
#include <string_view>
#include <utility>
#include <vector>

namespace cairn::server {

// For ASCII. Inline, because a request compares dozens of names, and most differ in size.
inline bool equal_ignoring_case(std::string_view a, std::string_view b) {
    const auto is_same_letter = [](char x, char y) {
        return x == y || ((x ^ y) == 0x20 && (x | 0x20) >= 'a' && (x | 0x20) <= 'z');
    };
    return a.size() == b.size() && (a == b || std::ranges::equal(a, b, is_same_letter));
}

// The names and values of a request's headers, in order and as sent.
class HttpHeaders {
 public:
    using Header = std::pair<std::string_view, std::string_view>;

    HttpHeaders() = default;
    HttpHeaders(std::initializer_list<Header> headers) {
        for (const auto& [name, value] : headers) {
            emplace_back(name, value);
        }
    }

    void emplace_back(std::string_view name, std::string_view value) {
        all_.emplace_back(name, value);
        name_sizes_.set(name.size() % name_sizes_.size());
    }
    void clear() {
        all_.clear();
        name_sizes_.reset();
    }

    // False if no name has the size of this one. Most names that a node looks for are missing.
    bool may_have(std::string_view name) const {
        return name_sizes_[name.size() % name_sizes_.size()];
    }
    auto begin() const { return all_.begin(); }
    auto end() const { return all_.end(); }
    std::size_t size() const { return all_.size(); }
    bool empty() const { return all_.empty(); }
    friend bool operator==(const HttpHeaders&, const HttpHeaders&) = default;

 private:
    std::vector<Header> all_;
    std::bitset<64> name_sizes_;
};

struct HttpRequest {
    std::string_view method;
    std::string_view target;     // a path with its query, or "*"; still encoded
    std::string_view authority;  // of a URL with a host; otherwise data() == nullptr
    HttpHeaders headers;
    std::string_view body;
    bool upgrade_websocket = false;  // a valid WebSocket handshake

    // The first header of that name, in any case. Without one, data() == nullptr.
    std::string_view header(std::string_view name) const {
        if (!headers.may_have(name)) {
            return {};
        }
        for (const auto& [field, value] : headers) {
            if (equal_ignoring_case(field, name)) {
                return value.data() == nullptr ? std::string_view("") : value;
            }
        }
        return {};
    }
    std::size_t count(std::string_view name) const {
        const auto is_named = [name](const auto& header) {
            return equal_ignoring_case(header.first, name);
        };
        return headers.may_have(name)
                   ? static_cast<std::size_t>(std::ranges::count_if(headers, is_named))
                   : 0;
    }
    // Of all headers of that name, which are lists. Without blanks.
    std::vector<std::string_view> elements(std::string_view name, char separator = ',') const;
    bool is_write() const {
        return method == "PUT" || method == "DELETE" || method == "POST" || method == "PATCH";
    }
    // RFC 9112 §3.2.2: the host in the URL counts more than the Host header.
    std::string_view host() const {
        return authority.data() != nullptr ? authority : header("Host");
    }
};

// Removes the part up to `separator` from the front of a header's value. Returns it without blanks.
std::string_view take_part(std::string_view& value, char separator);

// The elements of Accept or Accept-Encoding, without parameters, and their weights (q) in
// thousandths. An element without a valid weight has 1000.
std::vector<std::pair<std::string_view, int>> weighted_elements(std::string_view value);

// "application/json" of "application/json; charset=utf-8". Empty for any other charset.
std::string_view media_type(std::string_view content_type);

}  // namespace cairn::server
