#include "server/client/listing.h"

#include <optional>
#include <utility>

#include <nlohmann/json.hpp>

#include "server/base/byte_size.h"
#include "server/base/machine.h"
#include "server/base/printable.h"
#include "server/client/failure.h"
#include "server/client/output.h"
#include "server/client/request.h"

namespace cairn::client {

int for_each_page(Options options, Endpoints& endpoints, const PageSink& sink) {
    const bool is_limited = options.limit != 0;
    for (bool is_first = true;; is_first = false) {
        const Asked asked = endpoints.ask(make_question(options, {}), Repeat::harmless);
        if (asked.verdict.exit_status != exit_done) {
            return fail(options, asked);
        }
        const Json page = parse_json(asked.reply.body);
        if (!member_of(page, "values").is_array()) {
            return foreign_answer(asked);
        }
        if (!sink(page, is_first)) {
            return exit_refused;
        }
        const std::uint64_t size = page["values"].size();
        const std::optional<std::string> next = bytes_of(page, "next");
        if (!next || (is_limited && size >= options.limit)) {
            return exit_done;
        }
        options.limit -= is_limited ? size : 0;
        // Names have to grow, or a faulty server could keep this running forever.
        if (*next <= options.after_name) {
            return foreign_answer(asked);
        }
        options.after_name = *next;
        // All pages show the same moment.
        if (is_first && number_of(page, "index") != 0) {
            options.at_index = std::to_string(number_of(page, "index"));
        }
    }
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

int read_stored_values(const Options& options, Endpoints& endpoints, StoredValues& values) {
    Options listing = options;
    listing.verb = Verb::list;
    listing.keys_only = false;
    std::uint64_t total_bytes = 0;
    return for_each_page(listing, endpoints, [&](const Json& page, bool) {
        for (const Json& value : page["values"]) {
            const std::string name = name_of(value);
            std::optional<std::string> bytes = value_bytes(value);
            if (!bytes || !name.starts_with(options.name)) {
                (void)foreign_answer({.endpoint = endpoints.current()});
                return false;
            }
            total_bytes += held_bytes(name.size(), bytes->size());
            if (total_bytes > held_bytes_max()) {
                complain("the values under " + server::in_quotes(options.name) +
                         " are too large for the memory of this machine; the limit is " +
                         server::byte_size_text(held_bytes_max()));
                return false;
            }
            if (std::string rest = name.substr(options.name.size());
                !is_folder_marker(rest, *bytes)) {
                values[std::move(rest)] = {.bytes = *std::move(bytes),
                                           .index = number_of(value, "index"),
                                           .lease = name_of(value, "lease"),
                                           .expires = value.contains("expire")};
            }
        }
        return true;
    });
}

}  // namespace cairn::client
