// Reads the values under a prefix, page by page, as they were at one moment.
//
// For the main thread; blocks. A failure is reported on standard error.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "server/client/endpoints.h"
#include "server/client/options.h"
#include "server/client/text.h"

namespace cairn::client {

class PageReader {
 public:
    // Lists what `options` describe. Without `is_one_moment` and options.at, each page shows the
    // present.
    PageReader(Options options, Endpoints& endpoints, bool is_one_moment = true)
        : options_(std::move(options)), endpoints_(endpoints), is_one_moment_(is_one_moment) {}

    bool has_more() const { return has_more_; }
    // Reads the next page, whose "values" is an array. Returns the exit status.
    int read(Json& page);

 private:
    Options options_;
    Endpoints& endpoints_;
    bool is_one_moment_;
    bool has_more_ = true;
};

// Gets a page whose "values" is an array. False ends the list with exit_refused.
using PageSink = std::function<bool(const Json& page, bool is_first)>;

// Lists what `options` describe. Returns the exit status.
int for_each_page(Options options, Endpoints& endpoints, const PageSink& sink);

struct StoredValue {
    std::string bytes;
    std::uint64_t index = 0;
    std::string lease;  // empty: none
    bool expires = false;
    bool is_lease = false;  // values are tied to it; only the details of the present say so
};

// Reads a value from a response. Returns none if the response lacks its bytes.
std::optional<StoredValue> stored_value_of(const Json& value);

// By the rest of the name after the prefix.
using StoredValues = std::map<std::string, StoredValue>;

// An empty value whose name ends with a slash, which is how Consul marks a folder. It is neither a
// file nor a variable. `rest` is the name after the prefix of a folder.
bool is_folder_marker(const std::string& rest, const std::string& bytes);

// How much memory the values of a prefix may take, and how much the files of a folder.
std::uint64_t held_bytes_max();
// The memory for one value or file, with what is planned for it.
std::uint64_t held_bytes(std::size_t name_bytes, std::uint64_t content_bytes);

// Reads all values under options.name into memory, except folder markers. Refuses more than
// held_bytes_max(). Returns the exit status.
int read_stored_values(const Options& options, Endpoints& endpoints, StoredValues& values);

}  // namespace cairn::client
