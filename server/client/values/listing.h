// Reads the values under a prefix, page by page, as they were at one moment.
//
// For the main thread; blocks. Throws Failure and RequestFailure.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "server/client/api/value_requests.h"
#include "server/client/session/session.h"

namespace cairn::client {

class PageReader {
 public:
    // request.limit is for all pages together. Without `is_one_moment` and request.at, each page
    // shows the present.
    PageReader(ListValues request, Session& session, bool is_one_moment = true)
        : request_(std::move(request)), session_(session), is_one_moment_(is_one_moment) {}

    bool has_more() const { return has_more_; }
    // After a read: the moment that the pages show. 0: a proxy has dropped the header.
    std::uint64_t index() const { return index_; }
    // Reads the next page.
    ValuePage read();
    // Decodes an entry of a page, unless the request is `keys_only`.
    StoredValue value_of(const Json& entry) const;

 private:
    ListValues request_;
    Session& session_;
    bool is_one_moment_;
    bool has_more_ = true;
    std::uint64_t index_ = 0;
};

using PageSink = std::function<void(const Json& values, bool is_first)>;

void for_each_page(ListValues request, Session& session, const PageSink& sink);

// By the rest of the name after the prefix.
using StoredValues = std::map<std::string, StoredValue>;

// Keeps only the bytes of each value.
std::map<std::string, std::string> bytes_of(StoredValues values);

// An empty value whose name ends with a slash, which is how Consul marks a folder. It is neither a
// file nor a variable. `rest` is the name after the prefix of a folder.
bool is_folder_marker(const std::string& rest, const std::string& bytes);

// How much memory the values of a prefix may take, and how much the files of a folder.
std::uint64_t held_bytes_max();
// The memory for one value or file, with what is planned for it.
std::uint64_t held_bytes(std::size_t name_bytes, std::uint64_t content_bytes);

// Reads all values of the list into memory, except folder markers. Refuses more than
// held_bytes_max().
StoredValues read_stored_values(const ListValues& request, Session& session);

struct StoredFolder {
    StoredValues values;
    std::uint64_t index = 0;  // see PageReader::index()
    bool has_markers = false;
};

// The same, with what it knows beside the values.
StoredFolder read_stored_folder(const ListValues& request, Session& session);

// Returns the rest of each name under `prefix` that values are tied to at present.
std::set<std::string> read_leases(const std::string& prefix, Session& session);

// Reads each folder like read_stored_values(), and all at one moment: `at`, or else the present.
std::vector<StoredValues> read_folders(const std::vector<std::string>& prefixes,
                                       const std::string& at, Session& session);

}  // namespace cairn::client
