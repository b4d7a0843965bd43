version: "2"

linters:
  default: none
  enable:
    - errcheck
    - errorlint
    - exhaustive
    - forbidigo
    - gocritic
    - godot
    - govet
    - ineffassign
    - misspell
    - modernize
    - noctx
    - nolintlint
    - revive
    - sloglint
    - staticcheck
    - thelper
    - unconvert
    - unparam
    - unused
    - usetesting
  settings:
    exhaustive:
      default-signifies-exhaustive: true
    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^time\.(Now|Since|Until|After|AfterFunc|Tick|NewTimer|NewTicker|Sleep)$
          msg: a pure package takes now as an argument
        - pattern: ^backoff\.(Policy\.Start|Delays)
          msg: a pure package uses Policy.Delay, which has no random jitter
        - pattern: ^os\.Exit$
          msg: only main ends the process
        - pattern: ^log\.(Fatal|Panic|Print).*$
          msg: log by the *slog.Logger that was given
        - pattern: ^fmt\.Print(f|ln)?$
          msg: write to the io.Writer that was given
    gocritic:
      disabled-checks: [ifElseChain, singleCaseSwitch]
    revive:
      rules:
        - name: blank-imports
        - name: context-as-argument
        - name: context-keys-type
        - name: dot-imports
        - name: error-naming
        - name: error-return
        - name: error-strings
        - name: exported
        - name: increment-decrement
        - name: indent-error-flow
        - name: package-comments
        - name: range
        - name: receiver-naming
        - name: redefines-builtin-id
        - name: superfluous-else
        - name: time-naming
        - name: unexported-return
        - name: unreachable-code
        - name: var-declaration
    errcheck:
      exclude-functions:
        # These write to a terminal or a buffer, and a broken pipe terminates the program anyway.
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
    nolintlint:
      require-explanation: true
      require-specific: true
    sloglint:
      attr-only: false
      context: ""
      key-naming-case: snake
      msg-style: lowercased
      static-msg: true
    staticcheck:
      checks: [all, -ST1000, -ST1003, -ST1020, -ST1021, -ST1022, -QF1001, -QF1008]
    thelper:
      # A closure in a test table is not a helper.
      test: {begin: false}
      benchmark: {begin: false}
      tb: {begin: false, name: false}
  exclusions:
    generated: strict
    rules:
      # Comments may begin "Name: ...".
      - linters: [revive]
        text: comment on exported (var|const|type) .* should be of the form
      # These error texts come from Redis.
      - linters: [staticcheck]
        text: ST1005
        path: ^internal/acl/
      # Adapters forward the log messages of another library.
      - linters: [sloglint]
        text: message should be a string literal
        path: ^raftfsm/node/(log|sparselog/sparselog)\.go$
      # These are the packages of pure_packages.txt, which a test verifies, and failover/procedure,
      # which the scenarios run with a simulated clock.
      - linters: [forbidigo]
        text: a pure package
        path-except: "^(\
          api/apierror|\
          api/policy|\
          cmd/sentinelctl/applyplan|\
          cmd/sentinelctl/promotion|\
          cmd/sentinelctl/rollplan|\
          config|\
          config/options|\
          detector|\
          doctor|\
          doctor/incident|\
          failover|\
          failover/candidates|\
          failover/discard|\
          failover/fence|\
          failover/lineage|\
          failover/observed|\
          failover/steps|\
          failover/topology|\
          failover/users|\
          internal/acl|\
          internal/connfault|\
          internal/frozen|\
          internal/redisacl|\
          internal/redisargs|\
          internal/release|\
          internal/text|\
          raftfsm|\
          raftfsm/node/agreement|\
          raftfsm/timing|\
          failover/procedure\
          )/[^/]+$"
      - linters: [forbidigo]
        text: only main ends the process
        path: (main\.go|_test\.go)$
      - linters: [forbidigo]
        text: a pure package
        path: _test\.go$
      - linters: [forbidigo]
        text: write to the io.Writer that was given
        path: example_test\.go$
      - linters: [noctx, unparam]
        path: _test\.go$
      - linters: [errcheck]
        text: Close
        path: _test\.go$

formatters:
  enable:
    - gofumpt
    - goimports
    - golines
  settings:
    golines:
      max-len: 120
      reformat-tags: false
    goimports:
      local-prefixes: [github.com/raftsentinel/raftsentinel]
  exclusions:
    generated: strict
    paths: [^bin/]
