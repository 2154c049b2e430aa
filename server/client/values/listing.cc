#include "server/client/values/listing.h"

#include <optional>
#include <utility>

#include <nlohmann/json.hpp>

#include "server/base/byte_size.h"
#include "server/base/machine.h"
#include "server/base/printable.h"
#include "server/client/terminal/output.h"

namespace cairn::client {

int PageReader::read(ValuePage& page) {
    Response<ValuePage> response = call(session_.endpoints, request_);
    if (!response) {
        return fail(session_, response.asked);
    }
    page = std::move(response.result);
    const std::uint64_t size = page.values.size();
    if (!page.next || (request_.limit != 0 && size >= request_.limit)) {
        has_more_ = false;
        return exit_done;
    }
    // Names have to grow, or a faulty server could keep this running forever.
    if (*page.next <= request_.after) {
        return foreign_answer(response.asked);
    }
    // Later pages show the moment of the first.
    if (page.index && request_.after.empty()) {
        if (!request_.at.empty()) {
            request_.at = std::to_string(*page.index);
        } else if (is_one_moment_ && *page.index != 0) {
            request_.at_index = std::to_string(*page.index);
        }
    }
    request_.limit -= request_.limit != 0 ? size : 0;
    request_.after = *page.next;
    return exit_done;
}

int for_each_page(ListValues request, Session& session, const PageSink& sink) {
    PageReader reader(std::move(request), session);
    for (bool is_first = true; reader.has_more(); is_first = false) {
        ValuePage page;
        if (const int status = reader.read(page); status != exit_done) {
            return status;
        }
        if (!sink(page.values, is_first)) {
            return exit_refused;
        }
    }
    return exit_done;
}

std::map<std::string, std::string> bytes_of(StoredValues values) {
    std::map<std::string, std::string> bytes;
    for (auto& [rest, value] : values) {
        bytes.emplace_hint(bytes.end(), rest, std::move(value.bytes));
    }
    return bytes;
}

bool is_folder_marker(const std::string& rest, const std::string& bytes) {
    return bytes.empty() && (rest.empty() || rest.ends_with('/'));
}

std::uint64_t held_bytes_max() {
    static const std::uint64_t bytes = server::usable_memory_bytes() / 3;
    return bytes;
}

std::uint64_t held_bytes(std::size_t name_bytes, std::uint64_t content_bytes) {
    return 400 + 3 * name_bytes + content_bytes;
}

int read_stored_values(const ListValues& request, Session& session, StoredValues& values) {
    std::uint64_t total_bytes = 0;
    return for_each_page(request, session, [&](const Json& page, bool) {
        for (const Json& value : page) {
            const std::string name = name_of(value);
            std::optional<StoredValue> stored = stored_value_of(value);
            if (!stored || !name.starts_with(request.prefix)) {
                (void)foreign_answer({.endpoint = session.endpoints.current()});
                return false;
            }
            total_bytes += held_bytes(name.size(), stored->bytes.size());
            if (total_bytes > held_bytes_max()) {
                complain("the values under " + server::in_quotes(request.prefix) +
                         " are too large for the memory of this machine; the limit is " +
                         server::byte_size_text(held_bytes_max()));
                return false;
            }
            if (std::string rest = name.substr(request.prefix.size());
                !is_folder_marker(rest, stored->bytes)) {
                values[std::move(rest)] = *std::move(stored);
            }
        }
        return true;
    });
}

int read_folders(const std::vector<std::string>& prefixes, const std::string& at, Session& session,
                 std::vector<StoredValues>& folders) {
    ListValues request{.at = at};
    if (prefixes.size() > 1) {
        const auto page = call(session.endpoints, ListValues{.prefix = prefixes.front(),
                                                             .limit = 1,
                                                             .keys_only = true,
                                                             .at = at,
                                                             .needs_index = at.empty()});
        if (!page || !page->index) {
            return page ? foreign_answer(page.asked) : fail(session, page.asked);
        }
        request.at = std::to_string(*page->index);
    }
    folders.clear();
    for (const std::string& prefix : prefixes) {
        request.prefix = prefix;
        if (const int status = read_stored_values(request, session, folders.emplace_back());
            status != exit_done) {
            return status;
        }
    }
    return exit_done;
}

}  // namespace cairn::client
