#compdef cairn
_cairn() {
    local line
    local -a found described
    for line in "${(@f)$("${(Q)words[1]}" complete "${(@Q)words[2,CURRENT]}" 2>/dev/null)}"; do
        if [[ $line == :files ]]; then
            _files
        elif [[ -n $line ]]; then
            found+=("${line%%$'\t'*}")
            described+=("${line/$'\t'/  -- }")
        fi
    done
    (( ${#found} )) && compadd -l -d described -a found
}
if [[ ${funcstack[1]} == _cairn ]]; then
    _cairn "$@"  # zsh loads an installed file to complete a word
else
    compdef _cairn cairn
fi
