import { apiUrl } from "../../api/http";
import { useGet } from "../../api/remote";
import { ConfigRoots } from "../../api/types";
import { count, UNKNOWN } from "../../lib/format";
import { t } from "../../lib/preferences";
import { href, Link, navigate } from "../../lib/router";
import { Badge } from "../../ui/controls";
import { Column, Page, Table } from "../../ui/layout";
import { PathForm } from "../../ui/PathForm";
import { Empty, Loaded, WalkNotices } from "../../ui/states";
import { Ago, Plain, Snippet } from "../../ui/text";

export function Configurations(): JSX.Element {
  const remote = useGet<ConfigRoots>(apiUrl("config"), 10_000);
  const columns: Column<ConfigRoots["roots"][number]>[] = [
    { title: t.columns.root, className: "grow", cell: ({ root }) => <Link className="mono" to={href("config", root)}><Plain text={root} /></Link> },
    { title: t.config.lastRelease, cell: ({ release }) => <Badge tone="accent">#{release}</Badge> },
    { title: t.config.released, className: "optional", cell: ({ time }) => <Ago ms={time} /> },
    { title: t.config.tabs.readers, className: "number optional", cell: ({ readers }) => (readers ? count(readers) : UNKNOWN) },
  ];
  return (
    <Page title={t.screens.config} subtitle={t.config.subtitle}
      actions={<PathForm label={t.config.openRoot} base="/" onOpen={(root) => navigate(href("config", root))} />}>
      <Loaded remote={remote}>
        {(data) => (
          <>
            <div className="card">
              {data.roots.length > 0 ? <Table label={t.screens.config} rows={data.roots} columns={columns} /> : (
                <Empty icon="config" title={t.config.none} text={t.config.noneText}>
                  <Snippet code="quoll config put /config/orders db/pool=10" />
                </Empty>
              )}
            </div>
            <WalkNotices walk={data} />
          </>
        )}
      </Loaded>
    </Page>
  );
}
